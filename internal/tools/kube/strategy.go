package kube

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/cmdline"
)

func onDeleteCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "set-on-delete STATEFULSET...",
		Short: "Give StatefulSets the update strategy OnDelete",
		Long: `Set the update strategy of these StatefulSets to OnDelete, so that Kubernetes does not
replace their pods by itself. No pod restarts. The chart needs this command because
server-side apply cannot replace a strategy that was set by default.`,
		Example: "  skein kubernetes set-on-delete shop-skein-0",
		Args:    cmdline.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			a, err := connect()
			if err != nil {
				return err
			}
			for _, name := range names {
				var before struct {
					Metadata struct {
						ManagedFields json.RawMessage `json:"managedFields,omitempty"`
					} `json:"metadata"`
				}
				path := "statefulsets/" + name
				if err := a.call(cmd.Context(), http.MethodGet, apps, path, nil, &before); err != nil {
					return err
				}
				// The second patch gives up the ownership of the field, so that a rollback can change it again.
				for _, patch := range []any{json.RawMessage(`{"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}}`), before} {
					if err := a.call(cmd.Context(), http.MethodPatch, apps, path, patch, nil); err != nil {
						return err
					}
				}
				fmt.Fprintf(cmd.OutOrStdout(), "StatefulSet %s has the update strategy OnDelete.\n", name)
			}
			return nil
		},
	}
}

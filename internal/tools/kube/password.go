package kube

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/cmdline"
)

func withPasswordCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "with-password -- PROGRAM [ARG...]",
		Short: "Run a program with the password that the nodes have now",
		Long: `Read a password from the Kubernetes Secret that SKEIN_PASSWORD_SOURCE names as
SECRET/KEY, and run PROGRAM with that password in SKEIN_OLD_AUTH. A Helm rollback needs
this, because the older revision does not know the newer password. PROGRAM is not run
if no Secret is named, or if the Secret's password equals REDISCLI_AUTH.`,
		Example: "  skein kubernetes with-password -- /usr/bin/skein cluster add-password --yes :6379",
		Args:    cmdline.Args(1, -1),
		RunE: func(cmd *cobra.Command, program []string) error {
			name, key, _ := strings.Cut(os.Getenv("SKEIN_PASSWORD_SOURCE"), "/")
			if name == "" {
				fmt.Fprintln(cmd.OutOrStdout(), "The present revision names no password.")
				return nil
			}
			a, err := connect()
			if err != nil {
				return err
			}
			var secret struct{ Data map[string][]byte }
			if err := a.call(cmd.Context(), http.MethodGet, core, "secrets/"+url.PathEscape(name), nil, &secret); err != nil {
				return err
			}
			switch password, ok := secret.Data[key]; {
			case !ok:
				return fmt.Errorf("the Secret %s has no key %q", name, key)
			case string(password) == os.Getenv("REDISCLI_AUTH"):
				fmt.Fprintln(cmd.OutOrStdout(), "The password does not change.")
				return nil
			default:
				return syscall.Exec(program[0], program, append(os.Environ(), "SKEIN_OLD_AUTH="+string(password)))
			}
		},
	}
}

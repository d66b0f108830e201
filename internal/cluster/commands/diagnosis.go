package commands

import (
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/cluster/model"
)

// collectDiagnosis adds the fields of CLUSTER INFO from which tools tell why a node is in trouble.
func (cl *Cluster) collectDiagnosis(s *stats.Set, v *model.View) {
	s.Text("cluster_my_health", v.Myself().Health.String())
	if secrets := cl.opt.Config.ClusterSecrets(); !slices.Contains(secrets, "") {
		s.Text("cluster_bus_secret", "required")
	} else if len(secrets) > 1 {
		s.Text("cluster_bus_secret", "optional")
	}
	if cl.bus.AuthenticationFails() {
		s.Text("cluster_bus_auth_failing", "yes")
	}
	var former []string
	for _, n := range v.Nodes {
		if a := n.FormerAddr; a.IP != "" && n.Flags.Has(model.FlagNoAddr) { // some clients cannot parse a value with a colon
			former = append(former, fmt.Sprintf("%s/%s/%d/%d", n.ID, strings.ReplaceAll(a.IP, ":", "-"), a.Port, a.TLSPort))
		}
	}
	if former != nil {
		s.Text("cluster_former_addresses", strings.Join(former, " "))
	}
}

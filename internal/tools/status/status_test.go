package status

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/clusteradmin"
	"github.com/skeindb/skein/skeintest"
)

func TestURLOfAProxyPortLeadsToTheCluster(t *testing.T) {
	nodes := skeintest.Cluster(t, 2, 0).Nodes()
	for line, cmd := range map[string]*cobra.Command{"URL": Command(), "call URL PING": clusteradmin.Command()} {
		var out strings.Builder
		cmd.SetOut(&out)
		cmd.SetArgs(strings.Fields(strings.Replace(line, "URL", "redis://"+nodes[0].ProxyAddr(), 1)))
		if err := cmd.Execute(); !strings.Contains(out.String(), nodes[1].Addr()) {
			t.Errorf("%s: %v\n%s", line, err, &out)
		}
	}
}

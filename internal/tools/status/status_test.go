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

// The chart uses the variable, because its probe must also work with an older image.
func TestPingTakesTheProxyPortFromTheEnvironment(t *testing.T) {
	node := skeintest.Cluster(t, 1, 0).Nodes()[0]
	for addr, want := range map[string]string{node.ProxyAddr(): "PONG", node.Addr(): "is not the proxy port", ":x": "SKEIN_READY_PROXY:"} {
		t.Setenv("SKEIN_READY_PROXY", addr[strings.LastIndex(addr, ":")+1:])
		var out strings.Builder
		cmd := PingCommand()
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		cmd.SetArgs([]string{"--ready", node.Addr()})
		if err := cmd.Execute(); !strings.Contains(out.String(), want) {
			t.Errorf("%s: %v\n%s", addr, err, &out)
		}
	}
}

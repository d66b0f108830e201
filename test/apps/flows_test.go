package apps

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// ioredis sends a script's text once for each connection, and does not send it again after NOSCRIPT in a transaction.
func TestFlowsOfBullMQOutliveThePrimary(t *testing.T) {
	needNode(t)
	server := proc.Skein(t)
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: server, Replicas: []proc.Program{server}}},
		"--proxy-port", proc.OwnProxyPort, "--appendonly", "yes", "--cluster-node-timeout", "60000")
	primary := c.Nodes[0]
	_, port, _ := net.SplitHostPort(c.Nodes[1].ProxyAddr())

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", "node/bullmq-flows.js", port)
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, proc.Start(cmd)); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer in.Close()

	for i, event := range []func(){func() {}, func() {}, func() { primary.Stop(); primary.Start() }} {
		event()
		fmt.Fprintln(in, "order")
		var stored int
		if _, err := fmt.Fscanln(out, &stored); stored != 2*(i+1) {
			t.Fatalf("%d jobs are stored after %d flows: %v", stored, i+1, err)
		}
	}
}

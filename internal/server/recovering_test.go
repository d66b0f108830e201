package server

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/skeindb/skein/internal/command/gate"
)

// A restarted primary may have less than its replicas. A new file would hide that at its next start.
func TestRecoveringNodeSavesNothingAtShutdown(t *testing.T) {
	for _, tt := range []struct{ recovering, byCommand bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		dir, port := t.TempDir(), freePort(t)
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) { // its end stops the node
			s := startNode(t, "cluster-enabled", "no", "dir", dir, "port", port, "save", "3600 1")
			s.engine.Gates.Set(gate.Recovery, tt.recovering)
			if tt.byCommand {
				c, err := net.Dial("tcp", "127.0.0.1:"+port)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				io.WriteString(c, "SHUTDOWN\r\n")
				if n, _ := c.Read(make([]byte, 1)); n > 0 {
					t.Error("SHUTDOWN is refused")
				}
			}
		})
		if _, err := os.Stat(filepath.Join(dir, "dump.rdb")); (err == nil) == tt.recovering {
			t.Errorf("%+v: dump.rdb exists: %v", tt, err == nil)
		}
	}
}

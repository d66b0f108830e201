package routes

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/test/proc"
)

// These tests need no other server: they imitate what each release says about itself. peers_test.go tries the real ones.

const longBacklen, shortBacklen = "x\x00\xff\xff", "x\x7f\xff"

func nodeWithBorderlineStream(t *testing.T) *proc.Node {
	n := proc.StartNode(t, proc.Skein(t), append([]string{"--rdbcompression", "no", "--dual-channel-replication-enabled", "yes"}, commonArgs...)...)
	n.Must("XADD", "events", "1-1", "body", strings.Repeat("x", 16378))
	return n
}

func TestReplicaGetsTheBacklensThatItReads(t *testing.T) {
	t.Parallel()
	n := nodeWithBorderlineStream(t)
	for _, tt := range []struct{ replica, handshake, want string }{
		{"Redis 7", "capa psync2", longBacklen},
		{"Redis 8.6", "rdb-no-compress 1", longBacklen},
		{"Redis 8.8", "rdb-no-compress 1 rdb-no-checksum 1", shortBacklen},
		{"Valkey 9.0", "capa psync2; version 9.0.3", longBacklen},
		{"Valkey 9.1", "capa psync2; version 9.1.0", shortBacklen},
		{"Valkey 9.1 on a second connection", "capa eof rdb-only 1 rdb-channel 1 listening-port 1 version 9.1.2", shortBacklen},
		{"Skein 0.2.0", "capa rdb-channel-repl; version 9.1.2", longBacklen},
		{"Skein 0.8.0", "capa skein-wide-cursors; version 9.1.2", longBacklen},
		{"Skein 0.8.0 on a second connection", "capa eof rdb-only 1 rdb-channel 1; version 9.1.2", longBacklen},
	} {
		nc, err := net.DialTimeout("tcp", n.Addr(), proc.Patience)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		c := client.New(nc)
		for options := range strings.SplitSeq(tt.handshake, ";") {
			if _, err := c.Ask(proc.Patience, join(strings.Fields(options), "REPLCONF")...); err != nil {
				t.Fatalf("%s: %v", tt.replica, err)
			}
		}

		nc.SetDeadline(time.Now().Add(proc.Patience))
		fmt.Fprint(nc, "SYNC\r\n")
		link := readWriter{bufio.NewReader(nc), nc}
		if strings.Contains(tt.handshake, "rdb-channel 1") {
			replclient.Line(link) // the offset of the snapshot
		}
		snapshot, err := replclient.OpenSnapshot(link)
		if err != nil {
			t.Fatalf("%s: %v", tt.replica, err)
		}
		if file, err := io.ReadAll(snapshot); !bytes.Contains(file, []byte(tt.want)) {
			t.Errorf("%s gets a snapshot of %d bytes without %q (%v)", tt.replica, len(file), tt.want, err)
		}
	}
}

type readWriter struct {
	*bufio.Reader
	io.Writer
}

func TestMigrateSendsTheBacklensThatTheTargetReads(t *testing.T) {
	t.Parallel()
	n := nodeWithBorderlineStream(t)
	for info, want := range map[string]string{
		"redis_version:8.6.2":                         longBacklen,
		"redis_version:8.8.0":                         shortBacklen,
		"redis_version:7.2.4\r\nvalkey_version:9.0.3": longBacklen,
		"redis_version:7.2.4\r\nvalkey_version:9.1.0": shortBacklen,
		"redis_version:8.8.0\r\nskein_version:0.8.0":  longBacklen,
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		payload := make(chan []byte, 1)
		go func() { payload <- acceptRestore(l, info) }()

		n.Must("MIGRATE", "127.0.0.1", l.Addr().(*net.TCPAddr).Port, "events", 0, proc.Patience.Milliseconds(), "COPY")
		v, err := rdb.OpenDump(new(rdb.Reader), <-payload)
		if err != nil {
			t.Fatal(err)
		}
		v.ReadLen()    // the number of nodes
		v.ReadString() // the ID of the first
		if node := v.ReadString(); !bytes.Contains(node, []byte(want)) {
			t.Errorf("a target with %q gets a node without %q", info, want)
		}
	}
}

// acceptRestore plays a target with the given INFO, and returns the payload of its first RESTORE.
func acceptRestore(l net.Listener, info string) []byte {
	c, err := l.Accept()
	if err != nil {
		return nil
	}
	defer c.Close()
	for r := resp.NewReader(c); ; {
		command, err := r.Next()
		if err != nil {
			return nil
		}
		reply := []byte("+OK\r\n")
		if command.Elems[0].Text() == "INFO" {
			reply = resp.AppendBulkString(nil, info)
		}
		if _, err := c.Write(reply); err != nil {
			return nil
		}
		if command.Elems[0].Text() == "RESTORE" {
			return command.Elems[3].Str
		}
	}
}

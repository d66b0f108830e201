package repl

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// A write that cannot be carried out is not passed over: what is behind it is not
// applied, the log and INFO tell, and the data come anew. When it happens again soon the
// primary is left alone for longer each time.
func TestCommandThatCannotBeCarriedOut(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, stream, command string }{
		{"unknown", "FUTUREWRITE secret v", "futurewrite"},
		{"an option of a later version", "SET k v IFNEWER 5", "set"},
		{"too few arguments", "SET k", "set"},
		{"a value of another type", "RPUSH old v", "rpush"},
		{"a database that there is not", "SELECT 99", "select"},
		{"in a transaction", "MULTI|SET a 1|RPUSH old v|SET b 1|EXEC", "rpush"},
		{"unknown in a transaction", "MULTI|SET a 1|FUTUREWRITE secret v|EXEC", "futurewrite"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			a := newNode(t, nil)
			f := newFakePrimary(t)
			a.repl.Follow("127.0.0.1", f.port, true)
			var stream []byte
			for line := range strings.SplitSeq(tt.stream, "|") {
				stream = resp.AppendCommandStrings(stream, strings.Fields(line)...)
			}
			keys := map[string]string{"old": "1"}
			pauses := []time.Duration{1, 60}
			if tt.command == "rpush" { // only the data differs, which a full sync repairs
				pauses = []time.Duration{1, 2, 4}
			}
			for i, pause := range pauses {
				w := f.accept()
				w.shake(a.port)
				w.expect("PSYNC ? -1")
				w.send("+FULLRESYNC " + idA + " 100\r\n$EOF:" + mark + "\r\n" + string(snapshotOf(t, keys)) + mark)
				w.expect("REPLCONF ACK 100")
				before := set("before", "1")
				w.send(before + string(stream) + set("behind", "1"))
				want := fmt.Sprintf("will be requested in %v", retry*pause)
				eventually(t, want, func() bool { return strings.Contains(a.logs.String(), want) }, a.logs.String)
				if i == 0 && (!a.repl.log.MissedWrites() || !strings.Contains(a.infoText(), "slave_priority:0\r\n")) {
					t.Errorf("the replica offers itself for promotion:\n%s", a.infoText())
				}
				if !strings.Contains(a.infoText(), "master_last_failed_command:"+tt.command+"\r\n") {
					t.Errorf("INFO does not name the command:\n%s", a.infoText())
				}
				got := a.content()
				if got["0/before"] == "" || got["0/behind"] != "" {
					t.Errorf("keys %v, want all up to the command and none behind it", got)
				}
				if off := a.repl.Offset(); off != 100+int64(len(before)) {
					t.Errorf("offset %d, want %d: what comes after was not applied", off, 100+len(before))
				}
				if n := a.e.Stats.Unexpected.Load(); n < int64(i+1) {
					t.Errorf("%d unexpected errors counted, want %d at least", n, i+1)
				}
			}
			log := a.logs.String()
			if !strings.Contains(log, "command="+tt.command+" ") || strings.Contains(log, "secret") {
				t.Errorf("the log does not name the command %s, or shows its arguments:\n%s", tt.command, log)
			}
			w := f.accept() // after the full sync, the stream continues
			w.shake(a.port)
			w.expect("PSYNC ? -1")
			w.send("+FULLRESYNC " + idA + " 100\r\n$EOF:" + mark + "\r\n" + string(snapshotOf(t, keys)) + mark)
			w.expect("REPLCONF ACK 100")
			w.send(set("new", "1") + string(getackCommand))
			w.expect(fmt.Sprintf("REPLCONF ACK %d", 100+len(set("new", "1"))))
			if a.repl.log.MissedWrites() {
				t.Error("writes are missing after a full sync")
			}
		})
	}
}

// A writable replica skips writes that meet other data, but none that it does not understand.
func TestWritableReplicaStopsAtUnreadablePayload(t *testing.T) {
	t.Parallel()
	a := newNode(t, func(s *Settings) { s.ReadOnly = false })
	f := newFakePrimary(t)
	a.repl.Follow("127.0.0.1", f.port, true)
	w := f.accept()
	w.shake(a.port)
	w.expect("PSYNC ? -1")
	w.send("+FULLRESYNC " + idA + " 100\r\n$EOF:" + mark + "\r\n" + string(snapshotOf(t, map[string]string{"old": "1"})) + mark)
	w.expect("REPLCONF ACK 100")
	w.send(string(resp.AppendCommandStrings(nil, "RPUSH", "old", "v")) + set("before", "1") +
		string(resp.AppendCommandStrings(nil, "RESTORE", "k", "0", "payload-of-a-later-version")) + set("behind", "1"))
	eventually(t, "the end of the link", a.repl.log.MissedWrites, a.logs.String)
	if got := a.content(); got["0/before"] == "" || got["0/behind"] != "" {
		t.Errorf("keys %v, want all up to RESTORE and none behind it", got)
	}
}

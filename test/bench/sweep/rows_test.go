package sweep

import (
	"net"
	"slices"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/skeintest"
)

func TestEveryCommandHasARowThatRuns(t *testing.T) {
	conn, err := net.Dial("tcp", skeintest.Server(t).Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	in, s := resp.NewReader(conn), parse(rowsFile)
	do := func(args ...string) resp.Reply {
		reply, err := in.Do(conn, args...)
		if err != nil || reply.Err() != nil {
			t.Errorf("%q: %v, %v", args, reply, err)
		}
		return reply
	}
	for _, line := range slices.Concat(s.prepare, s.rows, s.rows) {
		do("RESET")
		for _, args := range expand(line, 10, do("DUMP", "list").Text()) {
			do(args...)
		}
	}
	if names := s.missing(do("COMMAND")); names != nil {
		t.Errorf("rows.txt has no row for %v", names)
	}
	s.rows = slices.DeleteFunc(s.rows, func(row string) bool { return row == "CLIENT ID" || row == "TTL ttl" })
	if names := s.missing(do("COMMAND")); !slices.Equal(names, []string{"client|id", "ttl"}) {
		t.Errorf("without two rows, %v are missed", names)
	}
}

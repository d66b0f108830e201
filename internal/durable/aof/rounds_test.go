package aof_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/testkit/labtest"
)

// Each log is loaded with and without rounds. Data, errors and what is left of the file must be equal.
func TestRoundsLoadWhatTheSerialPathLoads(t *testing.T) {
	const name = "appendonly.aof.1.incr.aof"
	before, behind := cmds("SET a 1", "SELECT 1", "RPUSH l 1", "MULTI", "INCR n", "SELECT 0", "INCR m", "EXEC"), cmds("SET b 1", "INCR n")
	for what, middle := range map[string]string{
		"nothing":                      "",
		"annotations":                  "#TS:1\r\n" + string(cmds("MULTI", "INCR n")) + "#TS:2\r\n" + string(cmds("EXEC")) + "#POS:00000000 none\r\n",
		"a revision from the future":   "#REVISION:200\r\n",
		"a zero in an annotation":      "#T\x00\r\n",
		"a write to another type":      string(cmds("RPUSH a 1")),
		"the same in a transaction":    string(cmds("MULTI", "RPUSH a 1", "SET c 1", "EXEC")),
		"an unknown option":            string(cmds("SET c 1 LATER")),
		"an unknown command":           string(cmds("LATER c")),
		"a database out of range":      string(cmds("SELECT 99")),
		"an open transaction":          string(cmds("MULTI")),
		"an empty line":                "\r\n",
		"no line end after a value":    "*2\r\n$4\r\nINCR\r\n$1\r\nnxx",
		"no line feed after a number":  "*2\r\n$4\rxINCR\r\n$1\r\nn\r\n",
		"a length beyond the file end": "*2\r\n$4\r\nINCR\r\n$999\r\n",
	} {
		var want string
		for _, size := range roundSizes {
			f := labtest.NewDisk()
			put(t, f, "appendonly.aof.manifest", []byte(oneIncr))
			put(t, f, name, bytes.Join([][]byte{before, []byte(middle), behind}, nil))
			l := newLab(t, f, "data", nil)
			l.E.ForcedRounds.Store(size)

			err := l.aof.Open()
			got := fmt.Sprint(err)
			if err == nil {
				got = fmt.Sprintf("%s\n%d failures\n%q", l.Data(), l.E.Stats.Unexpected.Load(), l.files(f)[name])
			}
			if size < 0 {
				want = got
			} else if got != want || l.E.Stats.Rounds.Load() == 0 {
				t.Errorf("%s, in %d rounds:\n%s\nwant\n%s", what, l.E.Stats.Rounds.Load(), got, want)
			}
		}
	}
}

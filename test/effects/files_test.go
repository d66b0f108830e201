package effects

import (
	"bytes"
	"fmt"
	"testing"
	"time"
)

func TestNamesOfFiles(t *testing.T) {
	files := func(dir string) probe {
		return func(w *world, setting string) string {
			n := w.start("appendonly yes", setting)
			n.must("SET k v", "SAVE", "BGREWRITEAOF")
			time.Sleep(5 * time.Second)
			names := n.disk.list(dir)

			if err := w.boot(n, "appendonly yes", setting); err != nil {
				w.t.Fatal(err)
			}
			n.await("GET k", "^v$")
			return fmt.Sprint(names)
		}
	}
	effect(t, "dbfilename", outcomes{"dump.rdb": `dump\.rdb`, "other.rdb": `other\.rdb`}, files("/"))
	effect(t, "appenddirname", outcomes{"appendonlydir": `^\[\]`, "journal": "manifest"}, files("/journal"))
	effect(t, "appendfilename", outcomes{"appendonly.aof": `appendonly\.aof\.manifest`, "log": `^\[log\.2\.base\.rdb log\.2\.incr\.aof log\.manifest\]`},
		files("/appendonlydir"))
	effect(t, "aof-disable-auto-gc", outcomes{"no": `^\[appendonly\.aof\.2\.base`, "yes": `aof\.1\.base.*aof\.1\.incr.*aof\.2\.base`}, files("/appendonlydir"))
}

func TestWhichFilesAreLoaded(t *testing.T) {
	edited := func(path string, change func([]byte) []byte, lines ...string) probe {
		return func(w *world, setting string) string {
			lines := append(lines, setting)
			n := w.start(lines...)
			n.must("SET first value", "SET second value", "SAVE")
			n.stop()
			n.disk.edit(w.t, path, change)
			if err := w.boot(n, lines...); err != nil {
				return "refused: " + err.Error()
			}
			return n.do("DBSIZE") + " loaded"
		}
	}
	effect(t, "aof-load-truncated", outcomes{"yes": "^1 loaded", "no": "^refused"},
		edited("/appendonlydir/appendonly.aof.1.incr.aof", func(b []byte) []byte { return b[:bytes.LastIndex(b, []byte("value"))] }, "appendonly yes"))
	effect(t, "rdb-version-check", outcomes{"relaxed": "^2 loaded", "strict": "^refused.*version"},
		edited("/dump.rdb", func(b []byte) []byte { return append([]byte("REDIS0060"), b[9:]...) }, "rdbchecksum no"))
	effect(t, "rdbchecksum", outcomes{"no": "^2 loaded", "yes": "(?i)^refused.*(checksum|CRC)"},
		edited("/dump.rdb", func(b []byte) []byte { return bytes.Replace(b, []byte("value"), []byte("VALUE"), 1) }))
}

func TestSyncsWhileAFileIsWritten(t *testing.T) {
	syncs := func(command string) probe {
		return func(w *world, setting string) string {
			n := w.start("rdbcompression no", setting)
			n.must("DEBUG POPULATE 200 key 100000")
			n.must(command)
			time.Sleep(5 * time.Second)
			return fmt.Sprint(n.disk.syncs.Load(), " syncs")
		}
	}
	effect(t, "rdb-save-incremental-fsync", outcomes{"no": "^1 ", "yes": "^[4-6] "}, syncs("SAVE"))
	effect(t, "aof-rewrite-incremental-fsync", outcomes{"no": "^[23] ", "yes": "^[5-8] "}, syncs("BGREWRITEAOF"))
}

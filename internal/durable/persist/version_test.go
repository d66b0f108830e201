package persist_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/snapshot"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// A file that Redis 8.8.0 has saved loads whole. Each snapshot after that has the oldest version that
// holds the keys which are left, and loads again.
func TestOldestVersionThatHoldsTheData(t *testing.T) {
	file, err := os.ReadFile("testdata/redis-8.8.0.rdb")
	if err != nil {
		t.Fatal(err)
	}
	load := func(file []byte) *labtest.Node {
		n := labtest.New(t, labtest.NewDisk(), 64<<20)
		t.Cleanup(n.Close)
		n.Serve()
		if _, err := rdb.Load(rdb.NewReader(bytes.NewReader(file)), n.E.Store, &rdb.LoadOptions{Limits: store.DefaultLimits()}); err != nil {
			t.Fatal(err)
		}
		return n
	}
	n := load(file)
	c := n.Client()
	for call, want := range map[string]string{
		"ARLASTITEMS array 3":       `["1.5" "short" "a-longer-string"]`,
		"XPENDING released g - + 9": `[["1-1" "" :-1 :1] ["2-1" "" :-1 :1]]`,
		"XADD idmp IDMP p i * a 2":  `"9999999999999-1"`,
		"XPENDING plain g":          `[:1 "1-1" "1-1" [["c" "1"]]]`,
	} {
		if got := c.Reply(call).String(); got != want {
			t.Errorf("%s: %s, want %s", call, got, want)
		}
	}
	for _, step := range []struct {
		call, header string
		version      int
	}{
		{"RENAME array moved", "REDIS0014", 0},
		{"HSETEX h EX 1000 FIELDS 1 f v", "VALKEY080", rdb.ValkeyVersion},
		{"SET moved overwritten", "REDIS0014", 0},
		{"XAUTOCLAIM released g c 0 0", "REDIS0013", 0},
		{"DEL idmp", "REDIS0012", 0},
		{"DEL h", "REDIS0010", 0},
		{"ARSET a 0 v", "REDIS0014", 11},
		{"FLUSHALL", "REDIS0010", 0},
	} {
		c.Do(step.call)
		var out bytes.Buffer
		if err := n.Dataset.Write(t.Context(), &out, snapshot.Options{Checksum: true, Version: step.version}); err != nil {
			t.Fatal(err)
		}
		if got := string(out.Bytes()[:9]); got != step.header {
			t.Errorf("after %s: %s, want %s", step.call, got, step.header)
		}
		if got, want := load(out.Bytes()).E.Store.DB(0).Keys(), n.E.Store.DB(0).Keys(); got != want {
			t.Errorf("after %s: %d keys are loaded, want %d", step.call, got, want)
		}
	}
}

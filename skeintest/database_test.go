package skeintest

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/types"
)

// Each row writes a key of one type, and has a part of its value in Go's syntax.
var valueOfEachType = []struct{ commands, want string }{
	{"SET string v", `"v"`},
	{"RPUSH list b a", `[]string{"b", "a"}`},
	{"SADD set b a", `[]string{"a", "b"}`},
	{"HSET hash f v", `map[string]string{"f":"v"}`},
	{"ZADD zset 2 a 1 b", `[]string{"b", "1", "a", "2"}`},
	{"XADD stream 1-1 f v", `{"":"1-1", "f":"v"}`},
	{"ARSET array 7 v", `map[string]string{"7":"v"}`},
	{`JSON.SET json $ {"a":[1]}`, `"{\"a\":[1]}"`},
	{"TS.ADD series 20 1.5; TS.ADD series 10 3", `[]string{"10", "3", "20", "1.5"}`},
	{"VADD vectors VALUES 2 0 2 a NOQUANT", `{"a":[]string{"0", "2"}}`},
	{"FT.SUGADD words Ada 1 PAYLOAD p; FT.SUGADD words Bob 1", `map[string]string{"Ada":"p", "Bob":""}`},
	{"TOPK.RESERVE top 3; TOPK.ADD top a b b", `[]string{"b", "2", "a", "1"}`},
	{"BF.MADD bloom a b", `"Number of items inserted":"2"`},
	{"CF.ADD cuckoo a", `"Number of items inserted":"1"`},
	{"CMS.INITBYDIM sketch 10 2; CMS.INCRBY sketch a 5", `"count":"5"`},
	{"TDIGEST.CREATE digest; TDIGEST.ADD digest 1 2 3", `"Observations":"3"`},
}

func TestInspectEveryTypeAndDatabase(t *testing.T) {
	t.Parallel()
	if got, want := len(valueOfEachType), len(slices.Collect(types.Table().All)); got != want {
		t.Errorf("the table has %d types, and the server %d", got, want)
	}
	s, valkey, c := Server(t), Server(t, Settings{"dialect": "valkey"}), Cluster(t, 3, 0)
	c.Unshard(1)
	for _, db := range []Database{s.DB(0), s.DB(3), valkey.DB(1), c.DB(0), c.DB(1), c.DB(9)} {
		if keys, v := db.Keys(), db.Value("string"); len(keys) != 0 || v != nil {
			t.Errorf("the unused database %d has the keys %q and the value %v", db.number, keys, v)
		}
		socket, err := net.Dial("tcp", db.w.nodes[0].ProxyAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		conn := client.New(socket)
		var keys []string
		for _, row := range valueOfEachType {
			for command := range strings.SplitSeq(fmt.Sprint("SELECT ", db.number, ";", row.commands), ";") {
				if _, err := conn.Ask(time.Minute, strings.Fields(command)...); err != nil {
					t.Fatalf("%s: %v", command, err)
				}
			}
			key := strings.TrimSuffix(strings.Fields(row.commands)[1], ";")
			keys = append(keys, key)
			if got := fmt.Sprintf("%#v", db.Value(key)); !strings.Contains(got, row.want) {
				t.Errorf("DB(%d).Value(%q) = %s, want %s", db.number, key, got, row.want)
			}
		}
		slices.Sort(keys)
		if got := db.Keys(); !slices.Equal(got, keys) {
			t.Errorf("DB(%d).Keys() = %q, want %q", db.number, got, keys)
		}
	}
}

func TestInspectNodeThatDoesNotServe(t *testing.T) {
	t.Parallel()
	c := Cluster(t, 3, 0)
	owner := c.Owner("key")
	owner.must("SET", "key", "v")
	for _, n := range c.Nodes() {
		if v := n.Value("key"); (v != nil) != (n == owner) {
			t.Errorf("%v has the value %v, and the owner is %v", n, v, owner)
		}
	}
	owner.Pause()
	time.AfterFunc(50*time.Millisecond, func() { owner.resume() })
	if v := owner.Value("key"); v != "v" {
		t.Errorf("a read that waited for the end of a pause returned %v", v)
	}
}

package byslot

import (
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types"
	"github.com/skeindb/skein/internal/types/list"
	"github.com/skeindb/skein/internal/types/module/moduletest"
	streamtype "github.com/skeindb/skein/internal/types/stream"
)

// How long or how often a key was used travels with it, whichever this node keeps.
func TestRecordsTellUse(t *testing.T) {
	h, err := mem.New(mem.Options{Reserve: 16 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	st := store.New(h, types.Table(), 1)
	defer st.Close()
	const now = 1_800_000_000
	key := []byte("k")
	var o store.Obj
	copy(st.DB(0).Create(hashslot.Slot(key), store.Hash(key), key, store.Raw, 1, 0, now, &o), "v")
	for _, tt := range []struct {
		kind store.AccessKind
		idle int64
		freq int
		want string
	}{
		{store.AccessClock, 0, -1, "ABSTTL"}, {store.AccessClock, 30, -1, "ABSTTL IDLETIME 30"}, {store.AccessIdle, 30, -1, "ABSTTL IDLETIME 30"},
		{store.AccessUses, -1, 200, "ABSTTL FREQ 200"}, {store.AccessUses, -1, 0, "ABSTTL FREQ 0"},
	} {
		st.SetAccess(tt.kind, nil, 10, 0)
		o.Touch(now)
		o.SetAccessFacts(now, tt.idle, tt.freq)
		r := &records{second: func() uint32 { return now }}
		r.Record(0, &o)
		var p resp.Parser
		argv, _, err := p.Next(r.buf, nil)
		if err != nil {
			t.Fatal(err)
		}
		var words []string
		for _, a := range argv[4:] {
			words = append(words, string(a))
		}
		if got := strings.Join(words, " "); got != tt.want {
			t.Errorf("kind %d: RESTORE ... %s, want %s", tt.kind, got, tt.want)
		}
	}
}

// No payload of such a stream suits all releases of Redis and Valkey, and a migration does not tell the target's.
func TestBorderlineStreamGoesToOtherServersAsCommands(t *testing.T) {
	k := moduletest.New(t, streamtype.Type{})
	k.Do("XADD", "k", "1-1", "body", strings.Repeat("x", 16378))
	for want, r := range map[string]*records{"RESTORE": {}, "XADD": {valkey: true}, "XSETID": {redis: true}} {
		r.second = func() uint32 { return 1 }
		r.Record(0, k.Find("k"))
		if got := string(r.buf); !strings.Contains(got, want) || strings.Contains(got, "RESTORE") != (want == "RESTORE") {
			t.Errorf("valkey %v, redis %v: the commands begin with %.40q, want %s", r.valkey, r.redis, got, want)
		}
	}
}

// Goal: the pieces of a large collection keep its place among the other records, and it counts until it is taken.
func TestALargeCollectionIsSentInPieces(t *testing.T) {
	k := moduletest.New(t, list.Type{})
	k.Do("RPUSH", "small", "x")
	for range 300 {
		k.Do("RPUSH", "large", strings.Repeat("x", 10_000))
		k.Do("RPUSH", "indexed", strings.Repeat("x", 10_000))
	}
	r := &records{pieces: true, second: func() uint32 { return 1 }}
	r.indexed = func(_ *store.DB, key []byte) bool { return string(key) == "indexed" }
	r.Record(0, k.Find("indexed"))
	if len(r.large) > 0 {
		t.Error("an indexed key goes in pieces")
	}
	r.buf = nil

	for _, key := range []string{"large", "small", "large", "small"} {
		r.Record(0, k.Find(key))
	}
	held := r.size()

	var names []string
	recs, large := r.take(nil)
	sendInOrder(recs, large, func(piece []byte) bool {
		if len(piece) >= largePayload {
			t.Errorf("a piece has %d bytes", len(piece))
		}
		for p := new(resp.Parser); len(piece) > 0; {
			argv, n, err := p.Next(piece, nil)
			if err != nil || n == 0 {
				t.Fatalf("a piece ends within a command: %v", err)
			}
			names, piece = append(names, string(argv[0])), piece[n:]
		}
		return true
	}, func() {})
	if got := strings.Join(slices.Compact(names), " "); got != "RPUSH RESTORE RPUSH RESTORE" {
		t.Errorf("the commands are %s", got)
	}
	if left, progress := r.Buffered(); held < 2*largePayload || left != 0 || progress != held {
		t.Errorf("of %d bytes, %d are left and %d are taken", held, left, progress)
	}
}

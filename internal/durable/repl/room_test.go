package repl

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/data/mem"
)

// A replica without memory for more data keeps what it has and its link, serves reads,
// and goes on when there is room.
func TestStreamWaitsForRoom(t *testing.T) {
	p, r := newNode(t, nil), newNode(t, nil)
	p.client().want("SET a 1", "+OK")
	r.repl.Follow("127.0.0.1", p.port, false)
	waitForSync(t, p, r)
	var taken []mem.Ref
	for !r.st.Full() {
		taken = append(taken, r.st.Heap.Alloc(0, 1<<20, mem.Other))
	}
	p.client().want("SET b 2", "+OK")
	eventually(t, "a word in the log", func() bool { return strings.Contains(r.logs.String(), "No memory is left") }, r.logs.String)
	r.client().want("GET a", `"1"`)
	r.client().want("GET b", "(nil)")
	for _, ref := range taken {
		r.st.Heap.Free(0, ref, mem.Other)
	}
	waitForSync(t, p, r)
}

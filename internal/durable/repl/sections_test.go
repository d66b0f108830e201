package repl

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/durable/repl/follow"
	"github.com/skeindb/skein/internal/durable/repl/hold"
)

// recorder is everything that replication needs from the layers above it. It notes the calls.
type recorder struct {
	fakeCluster
	mu    sync.Mutex
	calls []string
}

func (r *recorder) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, fmt.Sprintf(format, args...))
}

func (r *recorder) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.calls, "; ")
}

func (r *recorder) Message(arg []byte)                                { r.note("message %s", arg) }
func (r *recorder) Protect(context.Context, follow.Replacement) error { return nil }

func (r *recorder) BeforeLoad(follow.Replacement) { r.note("before load") }
func (r *recorder) Promoted(bool)                 {}
func (r *recorder) AfterLoad(ok bool)             { r.note("after load %v", ok) }

func (r *recorder) KeepSnapshot(io.Reader) func(bool) {
	r.note("keep")
	return func(loaded bool) { r.note("kept %v", loaded) }
}

// section is a snapshot.Section with fixed content.
type section[T any] struct {
	calls   *recorder
	content T
}

func (s section[T]) Save() T { return s.content }
func (s section[T]) Clear()  { s.calls.note("clear") }

func (s section[T]) Load(content T) error {
	s.calls.note("load %s", any(content))
	return nil
}

// A full sync carries the extra sections, between the calls that let the files follow. Afterwards
// the primary's messages reach the cluster, except those that replication handles itself.
func TestFullSyncCallsItsInterfaces(t *testing.T) {
	t.Parallel()
	calls := new(recorder)
	p, r := newNode(t, nil), newNodeWith(t, func(o *Options) { o.Storage, o.Cluster = calls, calls }, nil)
	p.repl.node.Data.Functions = section[[][]byte]{content: [][]byte{[]byte("library")}}
	p.repl.node.Data.SlotStates = section[string]{content: "states"}
	r.repl.node.Data.Functions, r.repl.node.Data.SlotStates = section[[][]byte]{calls: calls}, section[string]{calls: calls}
	attach(t, p, r)
	p.repl.Feed.Append(hold.Ping(1))
	p.repl.Feed.Append(resp.AppendCommandStrings(nil, "PING", "hello"))
	const want = "keep; before load; clear; load [library]; load states; kept true; after load true; message hello"
	eventually(t, want, func() bool { return calls.String() == want }, calls.String)
}

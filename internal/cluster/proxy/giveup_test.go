package proxy

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/types"
)

func TestWithdrawnGroupIsNotSent(t *testing.T) {
	e := &engine.Engine{Table: command.NewTable(types.Specs())}
	p := &Proxy{ctx: t.Context(), o: Options{Engine: e}}
	l := newLink(p, linkKey{})
	var groups []*group
	for id, name := range []string{"incr", "incr", "get", "incr"} {
		one := newCall(p.request(name, fmt.Sprint("key", id)), 0)
		one.from, one.treatment = binary.LittleEndian.AppendUint64(nil, uint64(id)), droppable
		groups = append(groups, l.start("", one))
	}
	l.dropUnsent(1)
	l.dropUnsent(2) // a read stays
	groups[1].done.Wait()

	var wire strings.Builder
	l.peer.Store(new(peer))
	l.flushing.Lock()
	l.mu.Lock()
	l.flush(&wire)
	if got := fmt.Sprint(regexp.MustCompile("key.").FindAllString(wire.String(), -1)); got != "[key0 key2 key3]" || len(l.sent) != 3 {
		t.Errorf("%d groups were sent, with %s", len(l.sent), got)
	}
}

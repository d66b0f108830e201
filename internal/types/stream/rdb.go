package stream

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
)

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	return decode(b, v)
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) {
	v.Stream()
}

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) {
	if st, err := v.Stream(); err == nil {
		rewrite(w, key, st)
	}
}

var _ command.RestorePropagator = Type{}

// PropagateRestore implements command.RestorePropagator.
func (t Type) PropagateRestore(c *command.Ctx, key []byte, v *rdb.Value) {
	rdb.EachCommand(t, key, v, c.Propagate)
}

// decode takes over the nodes unchanged. A stream without entries is a value too.
func decode(b *rdb.Builder, v *rdb.Value) error {
	s := ds.InitStream(b.Arena(), b.Header(tree, ds.StreamHeader))
	var st rdb.Stream
	err := v.ReadStream(&st, func(key ds.StreamID, node []byte) {
		if b.Claim(v, len(node)) {
			s.AppendNode(key, node)
		}
	})
	if err != nil {
		return err
	}
	need := 0
	for _, g := range st.Groups {
		need += len(g.Name) + (1+len(g.Consumers)+len(g.Pending))*rdb.ElementBytes
		for _, c := range g.Consumers {
			need += len(c.Name)
		}
	}
	for _, r := range st.Requests {
		need += len(r.Producer) + len(r.IID) + 2*rdb.ElementBytes
	}
	if !b.Claim(v, need) {
		return v.Err()
	}
	s.SetTotals(st.StreamTotals)
	st.AddGroups(s)
	b.Set(layoutFor(s), b.Inline())
	return nil
}

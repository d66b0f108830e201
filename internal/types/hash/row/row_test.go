package row

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/ds/dstest"
	"github.com/skeindb/skein/internal/data/fieldnames"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

const maxValue = 1<<16 - 3

// stored is an encoded row with its names beside it.
type stored struct {
	ds.SliceBuf
	names fieldnames.List
}

func store(d *Draft) *stored {
	s := &stored{names: fieldnames.List{Lens: slices.Clone(d.Names.Lens), Text: slices.Clone(d.Names.Text)}}
	s.B = make([]byte, d.Size())
	d.Encode(s.B, 0)
	d.Release()
	return s
}

func (s *stored) row() *Row {
	end := refBytes + len(s.names.Lens)
	return &Row{s.names, s.B[refBytes:end], s.B[end:]}
}

// writers are all the ways to make a row of name, value, name, value ... The first is the plain one.
var writers = []struct {
	name  string
	write func(pairs []string, sorted bool) *stored
}{
	{"Set", bySet},
	{"Set over other values", func(pairs []string, sorted bool) *stored {
		d := NewDraft(sorted)
		d.LoadRow(bySet(withValues(pairs, "other"), false).row(), false)
		for p := range slices.Chunk(pairs, 2) {
			d.Set([]byte(p[0]), []byte(p[1]))
		}
		return store(d)
	}},
	{"LoadListpack", func(pairs []string, sorted bool) *stored {
		d := NewDraft(sorted)
		d.LoadListpack(dstest.NewLP(pairs...).B)
		return store(d)
	}},
	{"LoadRow and Delete", func(pairs []string, sorted bool) *stored {
		d := NewDraft(sorted)
		d.LoadRow(bySet(append([]string{"Extra", pairs[len(pairs)-1]}, pairs...), false).row(), false)
		d.Delete([]byte("Extra"))
		return store(d)
	}},
	{"Replace", func(pairs []string, sorted bool) *stored {
		s := bySet(withValues(pairs, "other"), sorted)
		for p := range slices.Chunk(pairs, 2) {
			i, _ := s.names.Index([]byte(p[0]))
			s.row().Replace(s, i, []byte(p[1]), 1<<20)
		}
		return s
	}},
	{"Insert and Remove", func(pairs []string, sorted bool) *stored {
		s := bySet([]string{"Extra", pairs[len(pairs)-1]}, sorted)
		for p := range slices.Chunk(pairs, 2) {
			var names fieldnames.List
			s.row().Insert(s, []byte(p[0]), []byte(p[1]), sorted, &names)
			s.names = names
		}
		var names fieldnames.List
		i, at := s.names.Index([]byte("Extra"))
		s.row().Remove(s, i, at, &names)
		s.names = names
		return s
	}},
}

func bySet(pairs []string, sorted bool) *stored {
	d := NewDraft(sorted)
	for p := range slices.Chunk(pairs, 2) {
		d.Set([]byte(p[0]), []byte(p[1]))
	}
	return store(d)
}

func withValues(pairs []string, value string) []string {
	pairs = slices.Clone(pairs)
	for i := 1; i < len(pairs); i += 2 {
		pairs[i] = value
	}
	return pairs
}

// checkAll wants the same bytes from every writer, and the pairs from every reader.
func checkAll(t *testing.T, what string, pairs []string) {
	t.Helper()
	for _, sorted := range []bool{false, true} {
		plain := bySet(pairs, sorted)
		for _, w := range writers[1:] {
			if s := w.write(pairs, sorted); !bytes.Equal(s.B, plain.B) || !bytes.Equal(s.names.Text, plain.names.Text) {
				t.Fatalf("%s, sorted %v: %s makes another row than Set", what, sorted, w.name)
			}
		}
		checkReaders(t, what, plain.row(), pairs, sorted)
	}
}

func checkReaders(t *testing.T, what string, r *Row, pairs []string, sorted bool) {
	t.Helper()
	var order []string
	var reply []byte
	for name, value := range r.Each {
		byIndexName, byIndex := r.Field(len(order) / 2)
		if !byIndexName.Equal(name) || !byIndex.Equal(value.Text(nil)) {
			t.Fatalf("%s: Field and Each disagree about %.20q", what, name)
		}
		order = append(order, string(name), string(value.Text(nil)))
		reply = resp.AppendBulk(resp.AppendBulk(reply, name), value.Text(nil))
	}
	if len(order) != len(pairs) || (!sorted && !slices.Equal(order, pairs)) {
		t.Fatalf("%s: Each yields %.20q", what, order)
	}
	for p := range slices.Chunk(pairs, 2) {
		if got, ok := r.Get([]byte(p[0])); !ok || string(got.Text(nil)) != p[1] {
			t.Fatalf("%s: Get(%.20q) is %.20q", what, p[0], got.Text(nil))
		}
	}

	if !bytes.Equal(r.AppendReply(nil), reply) {
		t.Fatalf("%s: AppendReply differs from the plain reply", what)
	}
	d := NewDraft(false)
	defer d.Release()
	if !bytes.Equal(d.Listpack(r), dstest.NewLP(order...).B) {
		t.Fatalf("%s: Listpack differs from the plain listpack", what)
	}
}

func TestRowsKeepEveryValue(t *testing.T) {
	for _, e := range testvalues.Elements() {
		if len(e) <= maxValue {
			checkAll(t, fmt.Sprintf("the value %.20q of %d bytes", e, len(e)), []string{"Middle", e, "First", "after", "Second", e})
		}
	}
}

func TestRowsKeepEveryName(t *testing.T) {
	for _, e := range testvalues.Elements() {
		if len(e) <= fieldnames.MaxNameBytes {
			checkAll(t, fmt.Sprintf("the name %.20q of %d bytes", e, len(e)), []string{"Middle", "1", e, "value", strings.ToUpper(e[min(len(e), 1):]) + "_", "2"})
		}
	}
}

func TestRowsKeepEveryCount(t *testing.T) {
	for _, n := range testvalues.Counts() {
		var pairs []string
		for i := range n {
			pairs = append(pairs, fmt.Sprint("name", i*7919%10007), testvalues.Letters(i%130))
		}
		checkAll(t, fmt.Sprint(n, " fields"), pairs)
	}
}

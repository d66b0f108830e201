// Package testrecord generates values of the basic types whose sizes fall on both sides of the thresholds that package
// testsettings draws. A record follows from its kind and its seed, so a test can compare any copy with what its client wrote.
package testrecord

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/testsettings"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

// Kind is a type of value.
type Kind int

// The kinds.
const (
	String Kind = iota
	List
	Set
	SortedSet
	Stream
	Hash
)

// KindOf returns a kind for any number. Hashes come most often, because they have the most encodings.
func KindOf(n uint64) Kind { return min(Kind(n%8), Hash) }

// Read returns the command that reads a whole value of this kind.
func (k Kind) Read(key string) []string {
	return [...][]string{
		String:    {"GET", key},
		List:      {"LRANGE", key, "0", "-1"},
		Set:       {"SMEMBERS", key},
		SortedSet: {"ZRANGE", key, "0", "-1", "WITHSCORES"},
		Stream:    {"XRANGE", key, "-", "+"},
		Hash:      {"HGETALL", key},
	}[k]
}

// Record is a value. Without rows it is a missing key.
type Record struct {
	Kind Kind
	// Rows has one row for each element, with its strings as Kind.Read returns them: a member and its score, a
	// field and its value, or the ID, the field and the value of an entry.
	Rows [][]string
}

// New returns the record of a seed. It has at most about 16 kB, and usually much less.
func New(kind Kind, seed uint64) Record {
	r := rand.New(rand.NewPCG(seed, uint64(kind)))
	if kind == String {
		return Record{kind, [][]string{{Element(r, 8200)}}}
	}

	count := testsettings.Count(r, 520)
	longest := testsettings.Length(r, 16<<10/count)
	rec, seen := Record{Kind: kind}, map[string]bool{}
	for i := range count {
		e := Element(r, longest)
		switch {
		case kind == Hash:
			rec.Rows = append(rec.Rows, []string{Field(i), e})
		case kind == Stream:
			rec.Rows = append(rec.Rows, []string{fmt.Sprintf("%d-%d", 1+i/2, i), Field(r.IntN(2)), e})
		case kind == SortedSet && !seen[e]:
			rec.Rows = append(rec.Rows, []string{e, strconv.Itoa(i*i - 9)})
		case kind == List || !seen[e]:
			rec.Rows = append(rec.Rows, []string{e})
		}
		seen[e] = true
	}
	return rec
}

// Field returns the name of field i. Hashes share such names.
func Field(i int) string { return "field-" + strconv.Itoa(i) }

// Element returns an integer near a power of two, or text or random bytes of at most the given length.
// If that is below 3, it always returns an integer, so that there are sets of integers.
func Element(r *rand.Rand, longest int) string {
	if longest < 3 || r.IntN(4) == 0 {
		n := int64(1)<<r.IntN(64) + r.Int64N(5) - 2
		return strconv.FormatInt(n*(1-2*r.Int64N(2)), 10)
	}

	kind := testvalues.JSON
	if r.IntN(3) == 0 {
		kind = testvalues.Random
	}
	return string(kind(r.IntN(1<<30), testsettings.Length(r, longest)))
}

// Write returns commands that add the rows to a key. There are at least two if there are two rows, so that one of
// them changes an existing value.
func (rec Record) Write(key string) (commands [][]string) {
	perCommand := max(1, len(rec.Rows)*2/3)
	if rec.Kind == Stream {
		perCommand = 1
	}

	verb := [...]string{String: "SET", List: "RPUSH", Set: "SADD", SortedSet: "ZADD", Stream: "XADD", Hash: "HSET"}[rec.Kind]
	for rows := range slices.Chunk(rec.Rows, perCommand) {
		command := []string{verb, key}
		for _, row := range rows {
			if rec.Kind == SortedSet {
				row = []string{row[1], row[0]}
			}
			command = append(command, row...)
		}
		commands = append(commands, command)
	}
	return commands
}

// Check compares the record with a reply to Kind.Read in RESP2, and describes the first difference.
func (rec Record) Check(reply resp.Reply) error {
	if err := reply.Err(); err != nil {
		return err
	}

	width := [...]int{String: 1, List: 1, Set: 1, SortedSet: 2, Stream: 3, Hash: 2}[rec.Kind]
	got, want := slices.Collect(slices.Chunk(flatten(nil, reply), width)), slices.Clone(rec.Rows)
	if rec.Kind == Set || rec.Kind == Hash {
		slices.SortFunc(got, slices.Compare)
		slices.SortFunc(want, slices.Compare)
	}

	for i := range min(len(got), len(want)) {
		if !slices.Equal(got[i], want[i]) {
			return fmt.Errorf("element %d of %d is %.40q, want %.40q, which ends with %d bytes", i, len(want), got[i], want[i], len(want[i][width-1]))
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("it has %d elements, want %d", len(got), len(want))
	}
	return nil
}

func flatten(texts []string, reply resp.Reply) []string {
	if reply.Kind == resp.Bulk && !reply.Null {
		return append(texts, reply.Text())
	}
	for _, e := range reply.Elems {
		texts = flatten(texts, e)
	}
	return texts
}

package indexdefs

import (
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/search/schema"
)

// Encode returns the records as files and other nodes get them. Each is a RESP array of strings:
//
//	id version                                                                     a tombstone
//	id version db n alias... groups {group n term...}... arguments of FT.CREATE    an index
func (s Set) Encode() (b []byte) {
	for _, r := range s {
		words := []string{strconv.FormatUint(r.ID, 10), strconv.FormatUint(r.Version, 10)}
		if def := r.Def; def != nil {
			words = appendList(append(words, strconv.Itoa(r.DB)), r.Aliases)
			words = append(words, strconv.Itoa(len(def.Synonyms)))
			for _, group := range slices.Sorted(maps.Keys(def.Synonyms)) {
				words = appendList(append(words, group), def.Synonyms[group])
			}
			args := def.Args()
			if def.SkipInitialScan {
				args = slices.Insert(args, 1, "SKIPINITIALSCAN")
			}
			words = append(words, args...)
		}
		b = resp.AppendCommandStrings(b, words...)
	}
	return b
}

func appendList(words, list []string) []string {
	return append(append(words, strconv.Itoa(len(list))), list...)
}

var errDamaged = errors.New("the definitions of search indexes are damaged")

// Decode is the reverse of Set.Encode.
func Decode(b []byte) (Set, error) {
	var records Set
	for parser := (resp.Parser{MaxBulk: -1}); len(b) > 0; {
		words, n, err := parser.Next(b, nil)
		if err != nil || n == 0 {
			return nil, errDamaged
		}
		r, err := decodeRecord(&schema.Reader{Args: words})
		if err != nil {
			return nil, err
		}
		records, b = append(records, r), b[n:]
	}
	return Set{}.Merge(records), nil
}

func decodeRecord(in *schema.Reader) (r *Record, err error) {
	r = &Record{ID: uint64(in.Int(0, math.MaxInt)), Version: uint64(in.Int(0, math.MaxInt))}
	if in.Err == nil && !in.More() {
		return r, nil
	}
	r.DB, r.Aliases = in.Int(0, math.MaxInt32), in.List()
	synonyms := map[string][]string{}
	for range in.Int(0, len(in.Args)) {
		group := in.Text()
		synonyms[group] = in.List()
	}
	if !in.More() {
		return nil, errDamaged
	}
	if r.Def, err = parse(in.Args); err != nil {
		return nil, indexError(string(in.Args[0]), err)
	}
	r.Def.Synonyms = synonyms
	return r, nil
}

func indexError(name string, err error) error {
	return fmt.Errorf("search index %.100q: %w", name, err)
}

// Load returns s with the definitions of a snapshot. If some cannot be used, it returns the others and an error.
func (s Set) Load(d *rdb.Indexes) (Set, error) {
	var found Set
	var err error
	switch d.Format {
	case rdb.SkeinIndexes:
		found, err = Decode(d.Encoded)
		return s.Merge(found), err
	case rdb.RedisIndexes:
		found, err = readRedis(&items{list: d.Items}, d.Encoding)
	case rdb.ValkeyIndexes:
		found, err = readValkey(&items{list: d.Items}, d.Encoding)
	}
	for _, r := range found {
		def, refused := parse(schema.Bytes(r.Def.Args()...))
		if refused != nil {
			err = errors.Join(err, indexError(r.Def.Name, refused))
			continue
		}
		def.Synonyms = r.Def.Synonyms
		// All nodes that load this definition give it the same ID, and a version below that of any change.
		h := fnv.New64a()
		fmt.Fprintf(h, "%d %q", r.DB, def.Args())
		s = s.Merge(Set{{ID: h.Sum64() >> 8, DB: r.DB, Def: def, Aliases: r.Aliases}})
	}
	return s, err
}

package indexdefs

import (
	"errors"
	"maps"
	"slices"
)

// DumpCommand asks a node for its definitions. The argument is a digest. The reply has the encoded definitions, or null if
// they have that digest, and the numbers of the databases that have keys. If there is a digest, the node's rank follows.
const DumpCommand = "ft._dump"

// MergeCommand carries records in the change log of a cluster node. Its arguments are up to three encoded sets: new
// records, those that the node has discarded on joining a cluster, and new records without the synonyms that they had before.
const MergeCommand = "ft._merge"

// MergeArgs returns the MergeCommand for a change of s.
func (s Set) MergeArgs(news, discard Set) [][]byte {
	var whole, partial Set
	for _, r := range news {
		old := s.ByID(r.ID)
		if old == nil || old.Def == nil || r.Def == nil || len(old.Def.Synonyms) == 0 || !r.extends(old) {
			whole = append(whole, r)
			continue
		}
		added := map[string][]string{}
		for group, terms := range r.Def.Synonyms {
			if had := old.Def.Synonyms[group]; !slices.Equal(terms, had) {
				added[group] = slices.DeleteFunc(slices.Clone(terms), func(term string) bool { return slices.Contains(had, term) })
			}
		}
		partial = append(partial, r.withSynonyms(added))
	}
	args := [][]byte{[]byte(MergeCommand), whole.Encode(), discard.Encode(), partial.Encode()}
	for len(args) > 2 && len(args[len(args)-1]) == 0 {
		args = args[:len(args)-1]
	}
	return args
}

// ParseMerge returns what MergeCommand does to s. args follow its name.
func (s Set) ParseMerge(args [][]byte) (Change, error) {
	var sets [3]Set
	var errs [3]error
	for i := range min(len(args), len(sets)) {
		sets[i], errs[i] = Decode(args[i])
	}
	for _, r := range sets[2] {
		if old := s.ByID(r.ID); old != nil && old.Def != nil && r.Def != nil {
			r = r.withSynonyms(addSynonyms(old.Def.Synonyms, r.Def.Synonyms))
		}
		sets[0] = sets[0].Merge(Set{r})
	}
	return Change{Records: sets[0], Discard: sets[1]}, errors.Join(errs[:]...)
}

func (r Record) withSynonyms(synonyms map[string][]string) *Record {
	def := *r.Def
	def.Synonyms, r.Def = synonyms, &def
	return &r
}

// addSynonyms returns the groups of both maps, each with its terms sorted.
func addSynonyms(old, added map[string][]string) map[string][]string {
	all := make(map[string][]string, len(old)+1)
	maps.Copy(all, old)
	for group, terms := range added {
		all[group] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(old[group], terms))))
	}
	return all
}

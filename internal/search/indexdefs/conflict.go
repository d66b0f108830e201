package indexdefs

import "slices"

// Admit returns s with those indexes of a joining node that change nothing in s. It ignores the node's tombstones, its
// versions of the indexes in s, and its indexes and aliases whose names are taken.
func (s Set) Admit(joining Set) Set {
	var admitted Set
	for _, r := range joining.In(-1) {
		taken := func(name string) bool { return s.Find(r.DB, name) != nil }
		if s.ByID(r.ID) != nil || taken(r.Def.Name) {
			continue
		}
		if slices.ContainsFunc(r.Aliases, taken) { // every node that does this makes the same version
			r = &Record{ID: r.ID, Version: r.Version + 1, DB: r.DB, Def: r.Def, Aliases: slices.DeleteFunc(slices.Clone(r.Aliases), taken)}
		}
		admitted = append(admitted, r)
	}
	return s.Merge(admitted)
}

// Without returns s without exactly these versions. It leaves no tombstones.
func (s Set) Without(records Set) Set {
	return s.Filter(func(r *Record) bool {
		other := records.ByID(r.ID)
		return other == nil || other.Version != r.Version
	})
}

// Lost returns the visible indexes of s of which a later set lacks something: an option, a field, an alias or a synonym.
func (s Set) Lost(later Set) Set {
	return s.Visible().Filter(func(r *Record) bool {
		now := later.Find(r.DB, r.Def.Name)
		return now == nil || now != r && !now.extends(r) ||
			slices.ContainsFunc(r.Aliases, func(alias string) bool { return s.Find(r.DB, alias) == r && later.Find(r.DB, alias) != now })
	})
}

func (r *Record) extends(old *Record) bool {
	for group, terms := range old.Def.Synonyms {
		if slices.ContainsFunc(terms, func(term string) bool { return !slices.Contains(r.Def.Synonyms[group], term) }) {
			return false
		}
	}
	def := *r.Def
	def.Fields = def.Fields[:min(len(def.Fields), len(old.Def.Fields))]
	return slices.Equal(def.Args(), old.Def.Args())
}

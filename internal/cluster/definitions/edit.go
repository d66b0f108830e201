package definitions

import "cmp"

// An edit is a difference between a name's lines now and those that were on disk when its value was chosen.
// This file says what an edit does to a value. It has no state.

// Lines are fingerprints of the words that the files have for a name. A missing line has "".
// Only a Split name has more than the first.
type Lines [3]string

const (
	MainLines     = iota // all lines or, for a Split name, its words that are not about passwords
	PasswordWords        // the other words of that line
	TwinLines            // the lines of its twin, which sets only the password
)

// parts is a set of indexes of Lines.
type parts uint8

const (
	mainPart      parts = 1 << MainLines
	passwordParts parts = 1<<PasswordWords | 1<<TwinLines
	allParts            = mainPart | passwordParts
)

func (p parts) has(i int) bool { return p&(1<<i) != 0 }

// diff returns the parts in which l and o differ.
func (l Lines) diff(o Lines) (p parts) {
	for i := range l {
		if l[i] != o[i] {
			p |= 1 << i
		}
	}
	return p
}

// present returns the parts that have a line.
func (l Lines) present() parts { return l.diff(Lines{}) }

// with returns l with some parts of o.
func (l Lines) with(p parts, o Lines) Lines {
	for i := range l {
		if p.has(i) {
			l[i] = o[i]
		}
	}
	return l
}

// given returns the parts that say something about a name. If it has no line at all, that says something too.
func (files Configured) given() parts { return cmp.Or(files.Lines.present(), allParts) }

// ownParts returns the parts of a name's own lines, without those of its twin.
func (k *Kind) ownParts(name string) parts {
	if k.splits(name) {
		return mainPart | 1<<PasswordWords
	}
	return mainPart
}

// edited returns v after an edit of some parts of the files.
func (k *Kind) edited(name string, v Value, files Configured, p parts) Value {
	if !k.splits(name) {
		if p == 0 {
			return v
		}
		return files.Value
	}

	rules, passwords := v, v
	if p.has(MainLines) {
		rules = files.Value
	}
	switch {
	case p.has(PasswordWords), p.has(TwinLines) && files.Lines[TwinLines] == "":
		passwords = files.Value
	case p.has(TwinLines):
		passwords = files.ByTwin
	}
	return k.Split.WithPasswords(rules, passwords)
}

// afterEdit is edited for an edit of which the undated parts may be older than v. Neither those nor a missing line
// widen access. withheld reports that they would have.
func (k *Kind) afterEdit(name string, v Value, files Configured, changed, undated parts) (_ Value, withheld bool) {
	if !k.Config.GuardsAccess(name) {
		return k.edited(name, v, files, changed), false
	}

	certain := changed & files.Lines.present() &^ undated
	v = k.edited(name, v, files, certain)
	if certain == changed {
		return v, false
	}

	wanted := k.edited(name, v, files, changed&^certain)
	narrower := k.Config.Narrower(name, v, wanted)
	if k.splits(name) && files.FromProcess && (changed & undated).has(TwinLines) && k.Config.Protects(name, v) {
		// An older environment may end a rotation that is under way, but does not undo it.
		narrower = k.Split.WithPasswords(narrower, k.endOverlap(name, v, files))
	}
	return narrower, !k.same(narrower, wanted)
}

// givenBy reports whether the files have the edit that turns from into to.
func (k *Kind) givenBy(name string, files Configured, from, to Value) bool {
	for p := mainPart; p <= allParts; p++ {
		if k.same(k.edited(name, from, files, p), to) {
			return true
		}
	}
	return false
}

// passwordsGivenBy is givenBy for an edit of only the passwords of any user.
func (k *Kind) passwordsGivenBy(files Configured, from, to Value) bool {
	return k.Split != nil && !from.Gone && !files.Gone && k.same(k.Split.WithPasswords(from, files.Value), to)
}

// endOverlap drops the older passwords of a rotation, if the files name the newest one alone. Such files are ahead
// of the rotation, so no edit will follow that could drop them.
func (k *Kind) endOverlap(name string, v Value, files Configured) Value {
	if !k.splits(name) || k.same(v, k.Split.WithPasswords(v, files.Value)) {
		return v
	}
	newest := k.Split.WithNewestPassword(v)
	if k.givenBy(name, files, v, newest) {
		return newest
	}
	return v
}

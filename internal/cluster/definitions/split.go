package definitions

import (
	"strconv"
	"strings"
)

// The rules and the passwords of a Split name are two values in one entry. The entry has the text of both. For a
// value that it does not change, Entry.Node has a mark and the Count of the entry that last did, or 0.
const (
	rulesMark     = "@"
	passwordsMark = "^"
)

// versions has the Counts of the entries that last changed the two values.
type versions struct{ rules, passwords uint64 }

// newerThan returns the parts in which v is ahead of o.
func (v versions) newerThan(o versions) (p parts) {
	if v.rules > o.rules {
		p |= mainPart
	}
	if v.passwords > o.passwords {
		p |= passwordParts
	}
	return p
}

func (v versions) merge(o versions) versions {
	return versions{max(v.rules, o.rules), max(v.passwords, o.passwords)}
}

// marks returns the marks of an entry that follows v and changes some parts.
func (v versions) marks(changed parts) (marks string) {
	if changed&mainPart == 0 {
		marks += rulesMark + strconv.FormatUint(v.rules, 10)
	}
	if changed&passwordParts == 0 {
		marks += passwordsMark + strconv.FormatUint(v.passwords, 10)
	}
	return marks
}

// parseMarks returns the node that made e, the versions of its values, and the parts that e itself changes.
func (e Entry) parseMarks() (node string, v versions, changed parts) {
	node, v, changed = strings.TrimSuffix(e.Node, forAll), versions{e.Count, e.Count}, allParts

	node, count, marked := strings.Cut(node, passwordsMark)
	if marked {
		v.passwords, _ = strconv.ParseUint(count, 10, 64)
		changed &^= passwordParts
	}

	node, count, marked = strings.Cut(node, rulesMark)
	if marked {
		v.rules, _ = strconv.ParseUint(count, 10, 64)
		changed &^= mainPart
	}
	return node, v, changed
}

func (e Entry) versions() versions {
	_, v, _ := e.parseMarks()
	return v
}

func (e Entry) changedParts() parts {
	_, _, changed := e.parseMarks()
	return changed
}

// partsOf returns the parts that a change concerns, given the kind under which it was reported. It returns 0 for another kind.
func (k *Kind) partsOf(reported string) parts {
	switch {
	case reported == k.Name:
		return allParts
	case k.Split != nil && reported == k.Split.RulesKind:
		return mainPart
	case k.Split != nil && reported == k.Split.PasswordsKind:
		return passwordParts
	}
	return 0
}

// partsToSend returns the parts that the entry for a change sets. The first entry of a Split name also has a password that
// its twin was given at an ordinary port, because no choice records that it has replaced the one in the files.
func (c *Catalog) partsToSend(ch edit) parts {
	if !ch.kind.splits(ch.name) || c.Has(ch.kind.Name, ch.name) {
		return ch.parts
	}

	twin, _ := ch.kind.Config.Twin(ch.name)
	if _, setHere := c.local.get(key{twin.Kind, twin.Name}); setHere {
		return ch.parts | passwordParts
	}
	return ch.parts
}

// with returns v with some parts of o.
func (s *Split) with(v Value, p parts, o Value) Value {
	rules, passwords := v, v
	if p&mainPart != 0 {
		rules = o
	}
	if p&passwordParts != 0 {
		passwords = o
	}
	return s.WithPasswords(rules, passwords)
}

// withMissedParts returns e, unless it changes one value on a node that had missed a change of the other.
// It then returns a later entry with both changes, which is the same on every node. The caller holds mu.
func (c *Catalog) withMissedParts(at key, e Entry) Entry {
	k := c.Kind(at.kind)
	if k == nil || !k.splits(at.name) {
		return e
	}
	old, _ := c.entries.get(at)
	node, known, _ := e.parseMarks()
	missed := old.versions().newerThan(known)
	if old.compare(e) >= 0 || missed == 0 {
		return e
	}

	node += known.merge(old.versions()).marks(0)
	if e.ForAll() || old.ForAll() {
		node += forAll
	}
	return Entry{Count: e.Count + 1, Node: node, Text: k.Split.with(e.Value(), missed, old.Value()).Text}
}

// takeParts returns the node's value of a Split name after e, and the parts of it that come from inForce. Those are the
// parts that have changed for the cluster, and those of which the node has none of its own. The caller holds mu.
func (c *Catalog) takeParts(k *Kind, e Entry, inForce Value) (Value, parts) {
	name := k.Split.Name
	last, chosen := c.choices[key{k.Name, name}]
	if !chosen {
		last.Value = k.Config.Current(name)
	}

	taken := e.changedParts() | e.versions().newerThan(last.versions)
	lostChoices := c.damaged || c.taken != nil // release 0.5.0 keeps none
	isNew := !chosen && ((c.history.sinceMs > e.Count && !c.madeSinceStart(e)) || lostChoices)
	if isNew && c.onDisk(k, name).Lines[MainLines] == "" {
		taken |= mainPart
	}
	if isNew || k.unprotects(name, inForce, k.Split.with(last.Value, taken, inForce)) {
		taken |= passwordParts
	}
	return k.Split.with(last.Value, taken, inForce), taken
}

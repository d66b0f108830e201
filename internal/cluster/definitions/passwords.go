package definitions

import (
	"slices"
	"strconv"
	"strings"
)

// An entry has a whole user, including passwords that its command did not name. This file says what a command leaves
// of an earlier edit of those passwords. It has no state; useredits.go has that.

// passwords is a list of the words of Split.Passwords, separated by spaces, so that a choice stays comparable.
type passwords string

func listOf(words []string) passwords { return passwords(strings.Join(words, " ")) }

func (p passwords) words() []string      { return strings.Fields(string(p)) }
func (p passwords) has(word string) bool { return slices.Contains(p.words(), word) }

func (p passwords) without(drop func(word string) bool) passwords {
	return listOf(slices.DeleteFunc(p.words(), drop))
}

// plus returns both lists. Those of o come last, in their order.
func (p passwords) plus(o passwords) passwords {
	return listOf(append(p.without(o.has).words(), o.words()...))
}

func (p passwords) sameAs(o passwords) bool { return p.without(o.has) == "" && o.without(p.has) == "" }

func (k *Kind) passwordsOf(v Value) passwords { return listOf(k.Split.Passwords(v)) }

// passwordEdit is what edits have done to a user's passwords, as far as no later command has overridden it.
type passwordEdit struct{ removed, added passwords }

// after returns what is left of the edit after a command.
func (edit passwordEdit) after(cmd mention) passwordEdit {
	return passwordEdit{edit.removed.without(cmd.names), edit.added.without(cmd.names)}
}

// leftOf is edit.after for a command whose result is v. Operators and nodes log in under the Split name, so an edit
// that would leave it without a password counts as called off.
func (k *Kind) leftOf(name string, edit passwordEdit, cmd mention, v Value) passwordEdit {
	left := edit.after(cmd)
	if k.splits(name) && left.added == "" && k.passwordsOf(v).without(left.removed.has) == "" {
		return passwordEdit{}
	}
	return left
}

// withEdit returns v after an edit of its passwords.
func (k *Kind) withEdit(v Value, edit passwordEdit, files Configured) Value {
	if v.Gone || edit == (passwordEdit{}) {
		return v
	}

	before := k.passwordsOf(v)
	after := edit.added.plus(before.without(edit.removed.has))
	if len(after.words()) > 1 {
		after = after.without(passwords(k.Split.AnyPassword).has)
	}
	switch {
	case after == before:
		return v
	case after.sameAs(k.passwordsOf(files.Value)): // their order counts when values are compared
		return k.Split.WithPasswords(v, files.Value)
	}
	return k.Split.WithPasswords(v, Value{Text: string(after)})
}

// mention says which passwords a command has added or removed. The zero value stands for all of them.
type mention struct {
	limited bool
	ids     []string
}

func mentionOf(words []string) mention {
	m := mention{limited: true}
	for _, word := range words {
		m.ids = append(m.ids, passwordID(word))
	}
	return m
}

// passwordID tells the passwords of one user apart.
func passwordID(word string) string { return Sum(word)[:8] }

func (m mention) names(word string) bool {
	return !m.limited || slices.Contains(m.ids, passwordID(word))
}

// If the last command on a user's passwords has named only some, Entry.Node says so before the marks of split.go.
// Older releases take that for a part of the node's name.
//
//	~<version of the passwords before that command>[,<passwordID>]...
const mentionMark = "~"

// mentionMarkAfter returns that mark for an entry that follows old, and sets some parts.
func (ch edit) mentionMarkAfter(old Entry, sent parts) string {
	switch {
	case sent&passwordParts == 0:
		node, _, _ := old.parseMarks()
		if i := strings.Index(node, mentionMark); i >= 0 && old.changedParts() != 0 {
			return node[i:]
		}
		return ""
	case !ch.mention.limited || sent != ch.parts:
		return ""
	}
	before := strconv.FormatUint(old.versions().passwords, 10)
	return mentionMark + strings.Join(append([]string{before}, ch.mention.ids...), ",")
}

// madeBy returns Entry.Node without its marks.
func (e Entry) madeBy() string {
	node, _, _ := e.parseMarks()
	node, _, _ = strings.Cut(node, mentionMark)
	return strings.TrimSuffix(node, toFiles)
}

// mentionSince returns the passwords that commands have named between some versions and e, or all if e does not tell.
func (e Entry) mentionSince(taken versions) mention {
	node, v, changed := e.parseMarks()
	if changed&passwordParts == 0 && v.passwords <= taken.passwords {
		return mention{limited: true}
	}

	_, mark, _ := strings.Cut(node, mentionMark)
	fields := strings.Split(mark, ",")
	before, err := strconv.ParseUint(fields[0], 10, 64)
	if err != nil || before > taken.passwords || changed == 0 { // the last is a merge of two entries
		return mention{}
	}
	return mention{true, fields[1:]}
}

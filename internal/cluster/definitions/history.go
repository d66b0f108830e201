package definitions

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
)

// history is what a node knows about the age of the lines in its files, also for names that have no choice yet.
// It has a file of its own, which older releases ignore. A node without it knows as little as a new node.
//
// The file has the form of a Table, after a line with its CRC-32:
//
//	<time> "" "since "
//	<time> "<edited, or nothing>" "lines <kind> <name>" "<Lines, with commas>"
//	0 "" "outdated <kind> <name>" "<fingerprint> ..."
//	0 "" "saved <kind> <name>" "<fingerprint> ..."
//	0 "" "passwords <kind> <name>" "<in the files>,<removed>,<added>"
type history struct {
	sinceMs uint64 // the first start that it covers
	seen    map[key]sighting
	// outdated has the fingerprints of lines that a command has superseded: those that the node has overwritten and,
	// after untilStart, those that would give a password which it has had since its start.
	outdated map[key][]string
	// saved has the fingerprints of a user's MainLines that the node itself was the first to write.
	saved     map[key][]string
	passwords map[key]readPasswords

	dirty  bool // the file is out of date
	failed bool // the last attempt to write it
}

// sighting says since when a node has had a name's lines.
type sighting struct {
	lines  Lines
	atMs   uint64
	edited bool // it found them at a start, in place of others
}

const (
	historySuffix = ".definitions.lines"

	sinceKind     = "since"
	linesKind     = "lines"
	outdatedKind  = "outdated"
	savedKind     = "saved"
	passwordsKind = "passwords"
	editedMark    = "edited"

	untilStart  = "~"
	maxOutdated = 32 // for one name
)

func newHistory(nowMs uint64) history {
	return history{sinceMs: nowMs, seen: map[key]sighting{}, outdated: map[key][]string{}, saved: map[key][]string{}, passwords: map[key]readPasswords{}}
}

// of returns the sighting of a name, which may never have had a line.
func (h *history) of(at key) sighting {
	if s, ok := h.seen[at]; ok {
		return s
	}
	return sighting{atMs: h.sinceMs}
}

func (h *history) see(at key, s sighting) {
	h.seen[at] = s
	h.dirty = true
}

func (h *history) setPasswords(at key, read readPasswords) {
	h.dirty = h.dirty || h.passwords[at] != read
	h.passwords[at] = read
	if read == (readPasswords{}) {
		delete(h.passwords, at)
	}
}

func (h *history) outdate(at key, fingerprint string) { h.add(h.outdated, at, fingerprint) }

// noteSaved records the MainLines that the node has written for a user.
func (h *history) noteSaved(at key, fingerprint string) {
	switch {
	case fingerprint == "":
		delete(h.saved, at)
	case !slices.Contains(h.outdated[at], fingerprint):
		h.add(h.saved, at, fingerprint)
	}
}

// add adds a fingerprint to a list. The oldest one always stays, because it is likely to be that of a template.
func (h *history) add(lists map[key][]string, at key, fingerprint string) {
	list := lists[at]
	if fingerprint == "" || slices.Contains(list, fingerprint) {
		return
	}
	if len(list) >= maxOutdated {
		list = slices.Delete(list, 1, 2)
	}
	lists[at] = append(list, fingerprint)
	h.dirty = true
}

func (h *history) outdatedParts(at key, lines Lines) (p parts) {
	for i, fingerprint := range lines {
		if slices.Contains(h.outdated[at], fingerprint) || slices.Contains(h.outdated[at], untilStart+fingerprint) {
			p |= 1 << i
		}
	}
	return p
}

// started records the lines that the node has found at its start.
func (h *history) started(at key, now sighting) {
	last := h.of(at)
	if changed := now.lines.diff(last.lines); changed != 0 {
		if changed&^h.outdatedParts(at, now.lines) == 0 {
			now.atMs, now.edited = last.atMs, last.edited
		}
		h.see(at, now)
	}

	if list := h.outdated[at]; len(list) > 0 {
		h.outdated[at] = slices.DeleteFunc(list, func(fingerprint string) bool {
			return strings.HasPrefix(fingerprint, untilStart) || slices.Contains(now.lines[:], fingerprint)
		})
		h.dirty = h.dirty || len(h.outdated[at]) < len(list)
	}
}

// load reads the file, and reports whether there was one.
func (h *history) load(files Files) (found bool, err error) {
	text, err := files.Read(historySuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		err = h.decode(text)
	}
	return err == nil, err
}

func (h *history) decode(text string) error {
	sum, rest, _ := strings.Cut(text, "\n")
	rows, err := Parse(rest)
	if err != nil || sum != crc(rest) {
		return errDamaged
	}

	h.sinceMs = rows[sinceKind][""].Count
	for name, row := range rows[linesKind] {
		h.seen[parseKey(name)] = sighting{parseLines(row.Text), row.Count, row.Node == editedMark}
	}
	for name, row := range rows[outdatedKind] {
		h.outdated[parseKey(name)] = strings.Fields(row.Text)
	}
	for name, row := range rows[savedKind] {
		h.saved[parseKey(name)] = strings.Fields(row.Text)
	}
	for name, row := range rows[passwordsKind] {
		inFiles, edit, _ := strings.Cut(row.Text, ",")
		removed, added, _ := strings.Cut(edit, ",")
		h.passwords[parseKey(name)] = readPasswords{passwords(inFiles), passwordEdit{passwords(removed), passwords(added)}}
	}
	return nil
}

func (h *history) encode() string {
	rows := Table{sinceKind: {"": {Count: h.sinceMs, Gone: true}}}
	for at, s := range h.seen {
		row := Entry{Count: s.atMs, Text: s.lines.String(), Gone: s.lines.present() == 0}
		if s.edited {
			row.Node = editedMark
		}
		rows.Put(linesKind, at.String(), row)
	}
	rows[linesKind].forget()

	for at, list := range h.outdated {
		if _, remembered := rows[linesKind][at.String()]; remembered && len(list) > 0 {
			rows.Put(outdatedKind, at.String(), Entry{Text: strings.Join(list, " ")})
		}
	}
	for at, list := range h.saved {
		rows.Put(savedKind, at.String(), Entry{Text: strings.Join(list, " ")})
	}
	for at, read := range h.passwords {
		rows.Put(passwordsKind, at.String(), Entry{Text: string(read.inFiles + "," + read.edit.removed + "," + read.edit.added)})
	}
	text := rows.String()
	return crc(text) + "\n" + text
}

func (l Lines) String() string { return strings.Join(l[:], ",") }

func parseLines(text string) (l Lines) {
	copy(l[:], strings.Split(text, ","))
	return l
}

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
type history struct {
	sinceMs uint64 // the first start that it covers
	seen    map[key]sighting
	// outdated has the fingerprints of lines that a command has superseded: those that the node has overwritten and,
	// after untilStart, those that would give a password which it has had since its start.
	outdated map[key][]string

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

	sinceKind    = "since"
	linesKind    = "lines"
	outdatedKind = "outdated"
	editedMark   = "edited"

	untilStart  = "~"
	maxOutdated = 32 // for one name
)

func newHistory(nowMs uint64) history {
	return history{sinceMs: nowMs, seen: map[key]sighting{}, outdated: map[key][]string{}}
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

// outdate adds a fingerprint. The oldest one always stays, because it is likely to be that of a template.
func (h *history) outdate(at key, fingerprint string) {
	list := h.outdated[at]
	if fingerprint == "" || slices.Contains(list, fingerprint) {
		return
	}
	if len(list) >= maxOutdated {
		list = slices.Delete(list, 1, 2)
	}
	h.outdated[at] = append(list, fingerprint)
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
	text := rows.String()
	return crc(text) + "\n" + text
}

func (l Lines) String() string { return strings.Join(l[:], ",") }

func parseLines(text string) (l Lines) {
	copy(l[:], strings.Split(text, ","))
	return l
}

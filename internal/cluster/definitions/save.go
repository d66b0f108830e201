package definitions

import (
	"errors"
	"maps"
	"strings"
)

// The file has the entries, and among them rows of this kind for the node's choices. Those are never sent.
const choiceKind = "choice"

func (at key) String() string { return at.kind + " " + at.name }

func parseKey(text string) key {
	kind, name, _ := strings.Cut(text, " ")
	return key{kind, name}
}

// load reads the file.
func (c *Catalog) load() {
	rows, err := c.file.read()
	if err != nil {
		c.o.Log.Warn("The file of definitions beside nodes.conf is damaged or unreadable. What is missing will be fetched from the other nodes",
			"suffix", fileSuffix, "copy", damagedSuffix, "err", err)
	}
	c.damaged = err != nil
	c.needsSnapshot = c.damaged || c.file.logBytes > 0
	for name, row := range rows[choiceKind] {
		if ch, ok := parseChoice(row); ok {
			c.choices[parseKey(name)] = ch
		}
	}
	c.taken = rows[takenKind]
	delete(rows, choiceKind)
	delete(rows, takenKind)
	for at, e := range rows.all() {
		_, chosen := c.choices[at]
		if c.damaged && !chosen && c.taken[at.String()] == (Entry{Count: e.Count}) {
			continue // the value that had replaced it is lost, so the other nodes must say what is in force
		}
		c.entries.put(at, e)
	}
}

// save writes what has changed. The caller holds mu.
func (c *Catalog) save() (err error) {
	switch {
	case len(c.unwritten) == 0 && !c.needsSnapshot:
		return nil
	case c.file.mayAppend() && !c.needsSnapshot:
		err = c.file.append(c.unwritten)
	default:
		err = c.saveSnapshot()
	}
	c.unwritten = Table{}
	c.needsSnapshot = err != nil
	failedBefore := c.unsaved.Swap(err != nil)
	if err != nil && !failedBefore {
		c.o.Log.Warn("Cannot save the file of definitions", "err", err)
	}
	return err
}

func (c *Catalog) saveSnapshot() error {
	table := c.Table()
	rows := maps.Clone(table)
	for at, ch := range c.choices {
		e, known := table[at.kind][at.name]
		if !known && !ch.stored && ch.Gone { // the deletion has been forgotten
			delete(c.choices, at)
			continue
		}
		rows.Put(choiceKind, at.String(), ch.row())
		if known && ch.Value != e.Value() {
			rows.Put(takenKind, at.String(), Entry{Count: e.Count}) // after a downgrade, the files then win over e
		}
	}
	return errors.Join(c.file.replace(rows), c.o.Saved(table))
}

// Compact moves the log into the snapshot, where older releases find it. Call it when the node stops.
func (c *Catalog) Compact() {
	c.update(func() { c.needsSnapshot = c.needsSnapshot || c.file.logBytes > 0 })
}

// Saved reports whether the last attempt to save the table has succeeded. It takes no lock.
func (c *Catalog) Saved() bool { return !c.unsaved.Load() }

// Damaged reports whether a part of the file was lost when the node started.
func (c *Catalog) Damaged() bool { return c.damaged }

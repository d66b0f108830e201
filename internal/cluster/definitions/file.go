package definitions

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
)

// The snapshot has the lines of Table.String. Its first line lists the CRC-32 of each other line, so that damage costs
// only the lines that it hits. That line has the form of an entry, which lets release 0.5.0 read the file:
//
//	<generation> "" "checksums 2" " <crc of the generation> <crc> <crc> ... "
//
// Changes of a large snapshot go to a log until that is as large. Each line of the log is one update:
//
//	<crc of the rest> <generation of the snapshot> "<lines of a table>"
//
// Format 1 has the line "definitions 1" in place of the checksums, and no log.
const (
	fileSuffix    = ".definitions"
	logSuffix     = ".definitions.log"
	formerSuffix  = ".definitions.former"  // what the node has given up
	deletedSuffix = ".definitions.deleted" // followed by a checksum: the text that has lost a conflict
	damagedSuffix = ".definitions.damaged"

	checksumKind  = "checksums"
	format1Header = "definitions 1\n"

	smallSnapshotBytes = 16 << 10 // writing this much costs no more than the fsync
)

// Files reads and writes the files beside nodes.conf, by their suffix. What is written is durable when the call returns.
type Files interface {
	Read(suffix string) (string, error)
	Write(suffix, text string) error  // replaces the file atomically
	Append(suffix, text string) error // the file exists
}

// file is the catalog on disk.
type file struct {
	files         Files
	generation    uint64
	id            string // of the snapshot; "" if the log must not be continued
	snapshotBytes int
	logBytes      int
}

func crc(text string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(text))) }

// HasChecksums reports whether the node's catalog was last saved in a format with checksums.
func HasChecksums(files Files) bool {
	text, _ := files.Read(fileSuffix)
	return text != "" && !strings.HasPrefix(text, format1Header)
}

var errDamaged = errors.New("a checksum does not match")

// read returns the rows that are intact. If there are others, it also returns an error, and keeps a copy of the files.
func (f *file) read() (Table, error) {
	snapshot, err := f.files.Read(fileSuffix)
	missing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !missing {
		return Table{}, err
	}
	log, logErr := f.files.Read(logSuffix)
	if errors.Is(logErr, fs.ErrNotExist) {
		logErr = nil
	}
	f.logBytes = len(log)
	if missing {
		return Table{}, logErr
	}
	fmt.Sscan(snapshot, &f.generation) // without one, it starts at 0
	rows, err := decodeFile(snapshot, log)
	if err != nil {
		err = errors.Join(err, f.files.Write(damagedSuffix, snapshot+log))
	}
	return rows, errors.Join(err, logErr)
}

func decodeFile(snapshot, log string) (rows Table, damage error) {
	if snapshot == "" {
		return Table{}, errors.New("the file is empty") // every format has a header
	}
	if lines, ok := strings.CutPrefix(snapshot, format1Header); ok {
		rows, damage = Parse(lines)
		delete(rows, checksumKind) // after a downgrade, 0.5.0 has kept these without updating them
		delete(rows, choiceKind)
		return rows, damage
	}
	rows = Table{}
	add := func(text string, intact bool) {
		t, err := Parse(text)
		if err != nil || !intact {
			damage = errDamaged
			return
		}
		for at, e := range t.all() {
			rows.Put(at.kind, at.name, e)
		}
	}
	header, lines, whole := strings.Cut(snapshot, "\n")
	expected := map[string]bool{}
	missing := -1 // one checksum is that of the generation
	for i, word := range strings.Fields(header) {
		if i > 0 && len(word) == 2*crc32.Size {
			expected[word] = true
			missing++
		}
	}
	for line := range strings.Lines(lines) {
		add(line, expected[crc(line)])
		missing--
	}
	id := generationOf(header)
	if missing != 0 || !whole || !expected[crc(id)] {
		damage = errDamaged
	}
	for line := range strings.Lines(log) {
		sum, rest, _ := strings.Cut(line, " ")
		words, _ := config.SplitArgs(rest)
		switch {
		case !strings.HasSuffix(line, "\n"): // the node crashed before it had confirmed this update
		case sum != crc(rest) || len(words) != 2:
			damage = errDamaged
		case words[0] == id: // otherwise the node crashed between writing the snapshot and emptying the log
			add(words[1], true)
		}
	}
	return rows, damage
}

func generationOf(header string) string {
	generation, _, _ := strings.Cut(header, " ")
	return generation
}

// mayAppend reports whether the next update belongs in the log.
func (f *file) mayAppend() bool {
	return f.id != "" && f.snapshotBytes > smallSnapshotBytes && f.logBytes < f.snapshotBytes
}

func (f *file) append(rows Table) error {
	rest := f.id + " " + config.Quote(rows.String()) + "\n"
	line := crc(rest) + " " + rest
	write := f.files.Append
	if f.logBytes == 0 {
		write = f.files.Write
	}
	f.logBytes += len(line)
	err := write(logSuffix, line)
	if err != nil {
		f.id = "" // the log may end in half a line
	}
	return err
}

// replace writes a new snapshot, and empties the log.
func (f *file) replace(rows Table) error {
	lines := rows.String()
	f.generation++
	sums := []byte(" " + crc(fmt.Sprint(f.generation)) + " ")
	for line := range strings.Lines(lines) {
		sums = append(sums, crc(line)+" "...)
	}
	f.id = ""
	header := Table{checksumKind: {"2": {Count: f.generation, Text: string(sums)}}}.String()
	err := f.files.Write(fileSuffix, header+lines)
	if err == nil && f.logBytes > 0 {
		err = f.files.Write(logSuffix, "")
	}
	if err != nil {
		return err
	}
	f.id = generationOf(header)
	f.snapshotBytes = len(header) + len(lines)
	f.logBytes = 0
	return nil
}

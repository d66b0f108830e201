package aof

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/textfile"
)

// FileType is the purpose of a file of the log.
type FileType byte

const (
	Base    FileType = 'b' // the data set at one instant, as an RDB or as commands
	History FileType = 'h' // superseded, to be deleted
	Incr    FileType = 'i' // commands since
)

// FileInfo is one line of the manifest.
type FileInfo struct {
	Name string
	Seq  int64 // positive; bases and increments count separately
	Type FileType
}

// Manifest lists the files of the log in the order in which they are read:
//
//	file appendonly.aof.2.base.rdb seq 2 type b
//	file appendonly.aof.1.incr.aof seq 1 type h
//	file appendonly.aof.2.incr.aof seq 2 type i
//
// Its methods return new Manifests and change nothing in place. A new one takes effect
// once its text is on disk.
type Manifest struct {
	Base    *FileInfo // nil: there is none
	History []FileInfo
	Incr    []FileInfo // ascending

	last offsets // of the last increment, as it was read
}

// maxLine is the longest line of a manifest, and the longest annotation in a log, without
// the line end.
const maxLine = 1023

var errFormat = errors.New("Invalid AOF manifest file format: want file <name> seq <number> type <b, h or i>")

// ParseManifest reads the text of a manifest. It ignores lines that start with # and pairs of unknown names.
// A blank line is an error, because a file may be missing there.
// The errors have the words of Redis, for which logs are searched.
func ParseManifest(text []byte) (*Manifest, error) {
	text = textfile.Decode(text)
	if len(text) == 0 {
		return nil, errors.New("aof: manifest: Found an empty AOF manifest")
	}
	m := &Manifest{}
	for n := 1; len(text) > 0; n++ {
		line, rest, _ := bytes.Cut(text, []byte{'\n'})
		line, text = bytes.TrimSpace(line), rest
		fail := func(format string, args ...any) (*Manifest, error) {
			return nil, fmt.Errorf("aof: manifest: line %d: %s", n, fmt.Sprintf(format, args...))
		}
		switch {
		case len(line) > maxLine:
			return fail("The AOF manifest file contains too long line, of %d bytes", len(line))
		case bytes.Contains(line, []byte("\rfile ")): // after a comment, it would be ignored
			return fail("each file needs a line that ends with a line feed")
		case len(line) > 0 && line[0] == '#':
			continue
		}
		f, err := parseFileInfo(string(line))
		if err != nil {
			return fail("%v", err)
		}
		switch f.Type {
		case Base:
			if m.Base != nil {
				return fail("Found duplicate base file information")
			}
			m.Base = &f
		case History:
			m.History = append(m.History, f)
		case Incr:
			if i := len(m.Incr); i > 0 && f.Seq <= m.Incr[i-1].Seq {
				return fail("Found a non-monotonic sequence number: increment %d after %d", f.Seq, m.Incr[i-1].Seq)
			}
			m.Incr, m.last = append(m.Incr, f), parseOffsets(string(line))
		}
	}
	return m, nil
}

func parseFileInfo(line string) (f FileInfo, err error) {
	words, ok := config.SplitArgs(line)
	if !ok || len(words) < 6 || len(words)%2 != 0 {
		return f, errFormat
	}
	seen := map[string]bool{}
	for ; len(words) > 0; words = words[2:] {
		word := strings.ToLower(words[0])
		if seen[word] { // lines that an editor has joined: all files but one would be ignored
			return f, fmt.Errorf("a second %s in one line; each file needs a line that ends with a line feed", word)
		}
		seen[word] = true
		switch v := words[1]; word {
		case "file":
			if v == "" || v == "." || v == ".." || strings.ContainsAny(v, "/\x00") {
				return f, fmt.Errorf("%q is not a valid file name", v)
			}
			f.Name = v
		case "seq":
			if f.Seq, err = strconv.ParseInt(v, 10, 64); err != nil || f.Seq <= 0 || f.Seq > 1<<62 {
				return f, fmt.Errorf("sequence number %q", v)
			}
		case "type":
			if len(v) != 1 || !strings.Contains("bhi", v) {
				return f, fmt.Errorf("Unknown AOF file type %q", v)
			}
			f.Type = FileType(v[0])
		}
	}
	if f.Name == "" || f.Seq == 0 || f.Type == 0 {
		return f, errFormat
	}
	return f, nil
}

// Text returns the text of the manifest.
func (m *Manifest) Text() []byte {
	var b []byte
	if m.Base != nil {
		b = m.Base.append(b)
	}
	for _, list := range [][]FileInfo{m.History, m.Incr} {
		for i := range list {
			b = list[i].append(b)
		}
	}
	return b
}

func (f *FileInfo) append(dst []byte) []byte {
	name := f.Name
	if strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"'\`, r) }) {
		name = config.Quote(name)
	}
	return fmt.Appendf(dst, "file %s seq %d type %c\n", name, f.Seq, f.Type)
}

// nextSeq returns the lowest free numbers for a base and for an increment.
func (m *Manifest) nextSeq() (base, incr int64) {
	if m.Base != nil {
		base = m.Base.Seq
	}
	if n := len(m.Incr); n > 0 {
		incr = m.Incr[n-1].Seq
	}
	for _, f := range m.History { // of either kind
		base, incr = max(base, f.Seq), max(incr, f.Seq)
	}
	return base + 1, incr + 1
}

// withIncr returns m with one more increment.
func (m *Manifest) withIncr(f FileInfo) *Manifest {
	n := *m
	n.Incr = append(append([]FileInfo{}, m.Incr...), f)
	return &n
}

// rebased returns m after a rewrite: base replaces the old base and all increments before
// incr, or all increments if incr is 0.
func (m *Manifest) rebased(base FileInfo, incr int64) *Manifest {
	n := &Manifest{Base: &base, History: append([]FileInfo{}, m.History...)}
	if m.Base != nil {
		n.History = append(n.History, *m.Base)
	}
	for _, f := range m.Incr {
		if incr == 0 || f.Seq < incr {
			n.History = append(n.History, f)
		} else {
			n.Incr = append(n.Incr, f)
		}
	}
	for i := range n.History {
		n.History[i].Type = History
	}
	return n
}

// withoutHistory returns m without the files that no longer belong to it.
func (m *Manifest) withoutHistory() *Manifest {
	n := *m
	n.History = nil
	return &n
}

// Live returns the files of the log in the order in which they are read.
func (m *Manifest) Live() []FileInfo {
	var list []FileInfo
	if m.Base != nil {
		list = append(list, *m.Base)
	}
	return append(list, m.Incr...)
}

// These functions return the names of files, given the directive appendfilename.
func manifestName(name string) string        { return name + ".manifest" }
func incrName(name string, seq int64) string { return fmt.Sprintf("%s.%d.incr.aof", name, seq) }
func baseName(name string, seq int64, asRDB bool) string {
	if asRDB {
		return fmt.Sprintf("%s.%d.base.rdb", name, seq)
	}
	return fmt.Sprintf("%s.%d.base.aof", name, seq)
}

// Names of files while they are being written. A crash leaves such files; nothing reads
// them, and the next attempt overwrites them.
func tempManifest(name string) string { return "temp-" + name + ".manifest" }
func tempIncr(name string) string     { return "temp-" + name + ".incr" }

const tempBase = "temp-rewriteaof-bg.aof"

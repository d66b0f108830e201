package aof

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/skeindb/skein/internal/command"
)

// revisionPrefix begins the annotation that gives the command.Revision of the rest of a file. It is written before the
// first command whose effect depends on the revision, so most files never have it.
const revisionPrefix = "#REVISION:"

// sourcePrefix begins the annotation that stands for rdb.Info.Source at the start of a base of commands.
const sourcePrefix = "#SOURCE:"

// noteRevision appends that annotation if it is due. The caller holds mu.
func (a *AOF) noteRevision() {
	if !a.revisionNoted && a.e.Env.RevisionMatters.Load() {
		a.revisionNoted = true
		a.buf = fmt.Appendf(a.buf, "%s%d\r\n", revisionPrefix, command.LatestRevision)
	}
}

// Revisions tells the revision of a log's commands while the log is read. Without an annotation, commands that Skein
// wrote have the first revision. Those of Redis have the latest, because the corrections follow Redis.
type Revisions struct {
	noted command.Revision // in this file
	skein bool             // there is a sign that Skein wrote the log from here on
}

// File is called at the start of each file.
func (r *Revisions) File(emptyBase bool) {
	// With aof-use-rdb-preamble no, nothing shows who began a log. RedisJSON cannot rewrite such a log, so it counts as Skein's.
	r.noted, r.skein = 0, r.skein || emptyBase
}

// Aux takes a field of a base that has an RDB version.
func (r *Revisions) Aux(version int, name, value []byte) {
	switch string(name) {
	case baseAux:
		r.skein = true
	case "aof-base": // only Skein begins a log with a copy of dump.rdb
		r.skein = r.skein || string(value) == "0"
	case "redis-ver": // releases before baseAux; no Redis but 7.0 writes version 10
		r.skein = r.skein || version == 10 && !bytes.HasPrefix(value, []byte("7.0."))
	}
}

// Annotation takes an annotation of any kind.
func (r *Revisions) Annotation(line []byte) error {
	switch end := bytes.IndexByte(line, ':') + 1; string(line[:end]) {
	case posPrefix, sumPrefix, endPrefix:
		r.skein = true
	case revisionPrefix:
		text := bytes.TrimSpace(line[end:])
		n, err := strconv.ParseUint(string(text), 10, 8)
		if err != nil || n == 0 || command.Revision(n) > command.LatestRevision {
			return fmt.Errorf("the commands have revision %q, and this release knows those up to %d: use the release that wrote the file", clip(text), command.LatestRevision)
		}
		r.noted = command.Revision(n)
	}
	return nil
}

// ChangedBy reports whether Annotation might change anything. Any goroutine may call it while none calls the other methods.
func (r *Revisions) ChangedBy(line []byte) bool {
	after := *r
	err := after.Annotation(line)
	return err != nil || after != *r
}

// Current returns the revision of the next command.
func (r *Revisions) Current() command.Revision {
	switch {
	case r.noted != 0:
		return r.noted
	case r.skein:
		return command.FirstRevision
	}
	return command.LatestRevision
}

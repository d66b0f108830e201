package archive

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The kinds of files in a backup's folder. Their names are
//
//	KIND[-NUMBER]-RANDOM.SEQ[.MORE].zst[.age]
//	logindex-START-RANDOM.SEQ.END.json.zst
//	log-START-RANDOM.SEQ.END.WRITER.SHAPE.TO.zst[.age]
//
// The names say enough to tell garbage from an upload in progress, and to list the log without a
// manifest. Names of format 1 have no fields after RANDOM.
const (
	kindSnapshot   = "shard"
	kindLog        = "log"
	kindLogIndex   = "logindex"
	kindIndex      = "index"
	kindCheckpoint = "checkpoint"
	kindNodes      = "nodes"
	kindUsers      = "users"
)

// Place says to which backup a new file belongs, and which of its manifests was the last when the file was begun.
type Place struct {
	ID  string
	Seq int64
	// MaxBytes is set for a file that may be very large. See SizedUpload.
	MaxBytes int64
}

// Place returns the place for a file that the next manifest will list.
func (b *Backup) Place() Place { return Place{ID: b.ID, Seq: b.Seq} }

// fileName is what the name of a file says.
type fileName struct {
	kind       string // "": Skein has not written the file
	seq        int64  // -1 in format 1
	start, end int64  // positions in the log
	writer     string
	shape      string // with the log up to end, a manifest of this shape can restore the time to
	to         Time
	unfinished bool
}

func parseName(name string) (n fileName) {
	kind, rest, _ := strings.Cut(name, "-")
	known := []string{kindSnapshot, kindLog, kindLogIndex, kindIndex, kindCheckpoint, kindNodes, kindUsers}
	extension := strings.LastIndex(rest, ".zst") // WRITER is random, and may begin with zst
	if !slices.Contains(known, kind) || extension < 0 || strings.ContainsAny(name, `/\`) {
		return n
	}
	number := func(text string) int64 {
		if v, err := strconv.ParseInt(text, 10, 64); err == nil {
			return v
		}
		return -1
	}
	start, _, _ := strings.Cut(rest, "-")
	var f [6]string
	copy(f[:], strings.Split(rest[:extension], "."))
	return fileName{kind, number(f[1]), number(start), number(f[2]), f[3], f[4], Time(number(f[5])), strings.HasSuffix(name, ".tmp")}
}

// holdsData reports whether the file has content from the server, and is not a part of the manifest.
func (n fileName) holdsData() bool {
	return n.kind != kindIndex && n.kind != kindLogIndex && n.kind != kindCheckpoint
}

// stemAt returns the start of the name of a log file or log index. Such names sort by position.
func stemAt(kind string, position int64) string { return fmt.Sprintf("%s-%016d", kind, position) }

func (a *Archive) listKind(ctx context.Context, id, kind string) ([]string, error) {
	return a.storage.List(ctx, id, Filter{Prefix: kind + "-"})
}

// listLog returns the log files or log indexes that begin at the position from or later, and before to.
func (a *Archive) listLog(ctx context.Context, id, kind string, from, to int64) ([]string, error) {
	return a.storage.List(ctx, id, Filter{Prefix: kind + "-", After: stemAt(kind, from), Before: stemAt(kind, to)})
}

// maxPosition is the highest position that a name can hold.
const maxPosition = 1e16 - 1

// checkNames makes sure that a manifest cannot name files outside its folder.
func (b *Backup) checkNames() error {
	for _, f := range b.Files() {
		if parseName(f.Name).kind == "" {
			return fmt.Errorf("is %w: it lists the file %q", ErrDamaged, f.Name)
		}
	}
	return nil
}

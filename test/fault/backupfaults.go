package fault

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/tools/archive"
)

// archiveFaults are the kinds of the step archive-fault. docs/dev/fault-test.md describes them.
var archiveFaults = []string{"errors", "delays", "pause", "full", "lose", "damage", "lose-manifests", "rival", "pause-and-rival", "clock-ahead", "clock-back"}

// clockJump is much longer than a run, so a time shows whether the clock had jumped.
const clockJump = 1000 * time.Hour

// troubleArchive starts a fault of the backup or its destination, which ends by itself.
func (r *run) troubleArchive(args []string) {
	a := r.archiver
	if a == nil {
		return
	}
	kind, lasts := args[0], duration(args[1])
	end := func() { time.Sleep(lasts) }
	switch kind {
	case "errors", "delays", "pause", "full":
		a.dest.until[kind] = time.Now().Add(lasts)
	case "lose", "damage", "lose-manifests":
		r.harmArchive(kind)
	case "pause-and-rival":
		a.dest.until["pause"] = time.Now().Add(lasts * 2 / 3)
		fallthrough
	case "rival":
		end = func() {
			ctx, cancel := context.WithTimeout(context.Background(), lasts)
			defer cancel()
			r.follow(ctx, "rival", 0, a.dest.Folder)
		}
	case "clock-ahead", "clock-back":
		jump := clockJump
		if kind == "clock-back" {
			jump = -jump
		}
		a.clockError += jump
		time.AfterFunc(lasts, func() { a.clockError -= jump })
	default:
		panic("schedule: no such fault of the archive: " + kind)
	}
	a.faults++
	go func() {
		end()
		a.faults--
	}()
}

// harmArchive loses or damages one file of the newest backup, or loses all its manifests. Only the first
// such step of a run does anything.
func (r *run) harmArchive(kind string) {
	a, d := r.archiver, r.archiver.dest
	_, contents, err := archive.Existing(context.Background(), string(d.Folder), archive.Options{})
	if err != nil || d.harmed != "" {
		return
	}
	r.checkListed()
	b := contents.Backups[len(contents.Backups)-1]
	files := b.Files()
	name, manifest := files[d.rnd.IntN(len(files))].Name, true
	switch {
	case kind == "lose-manifests":
		name = "manifests"
	case d.rnd.IntN(4) == 0:
		name = fmt.Sprintf("manifests/%012d.manifest.json", b.Seq)
	default:
		manifest = false
	}
	d.harmed = filepath.Join(string(d.Folder), b.ID, name)
	if kind == "damage" {
		err = os.Truncate(d.harmed, 9)
	} else {
		err = os.RemoveAll(d.harmed)
	}
	if err != nil {
		r.fail(checkRestore, "a listed file is not there: %v", err)
	}
	// The times after the last commit with changes are recorded only in manifests, and go with them.
	if manifest {
		var written archive.Time
		if n := len(b.Logs); n > 1 {
			written = b.Logs[n-2].First.Add(-time.Second)
		}
		for i, was := range a.listed {
			if was.To > written && was.From >= b.From {
				a.listed[i].To = written
			}
		}
	}
}

// destination is a folder that fails as a bucket does.
type destination struct {
	archive.Folder
	rnd    *rand.Rand
	until  map[string]time.Time // the end of each kind of fault
	harmed string               // the path of what was lost or damaged
}

func newDestination(dir string, seed uint64) *destination {
	return &destination{Folder: archive.Folder(dir), rnd: rand.New(rand.NewPCG(seed, 1)), until: map[string]time.Time{}}
}

func openStorage(s archive.Storage) *archive.Archive {
	a, _ := archive.Open("s3://simulated", archive.Options{Remote: func(string, string) (archive.Storage, error) { return s, nil }}) // cannot fail
	return a
}

// explains reports whether a restore has refused because it needs the snapshot or log file that was harmed.
func (d *destination) explains(err error) bool {
	name := filepath.Base(d.harmed)
	return archive.IsLost(err) && (strings.HasPrefix(name, "shard-") || strings.HasPrefix(name, "log-")) && strings.Contains(err.Error(), name)
}

func (d *destination) has(fault string) bool { return time.Now().Before(d.until[fault]) }

var errUnavailable = errors.New("the destination is unavailable")

// request carries out one request. A failed one may have taken effect. A pause begins at any request.
func (d *destination) request(writes bool, do func() error) error {
	if d.has("pause") && d.rnd.IntN(3) == 0 {
		time.Sleep(time.Until(d.until["pause"]))
	}
	if d.has("delays") {
		time.Sleep(time.Duration(d.rnd.Int64N(int64(2 * time.Second))))
	}
	if writes && d.has("full") {
		return syscall.ENOSPC
	} else if d.has("errors") && d.rnd.IntN(5) == 0 {
		return errUnavailable
	}
	if err := do(); err != nil || !d.has("errors") || d.rnd.IntN(5) > 0 {
		return err
	}
	return errUnavailable
}

func (d *destination) Create(ctx context.Context, name string) (archive.Upload, error) {
	return &upload{send: func(content []byte) error {
		return d.request(true, func() error {
			up, err := d.Folder.Create(ctx, name)
			if err != nil {
				return err
			}
			_, err = up.Write(content)
			return errors.Join(err, up.Commit())
		})
	}}, nil
}

type upload struct {
	bytes.Buffer
	send func([]byte) error
}

func (u *upload) Commit() error { return u.send(u.Bytes()) }
func (u *upload) Abort()        {}

func (d *destination) PutNew(ctx context.Context, name string, content []byte) error {
	return d.request(true, func() error { return d.Folder.PutNew(ctx, name, content) })
}

func (d *destination) Open(_ context.Context, name string) (io.ReadCloser, error) {
	var content []byte
	err := d.request(false, func() (err error) {
		content, err = os.ReadFile(filepath.Join(string(d.Folder), name))
		return err
	})
	return io.NopCloser(bytes.NewReader(content)), err
}

func (d *destination) List(ctx context.Context, dir string, filter archive.Filter) (names []string, err error) {
	err = d.request(false, func() (err error) {
		names, err = d.Folder.List(ctx, dir, filter)
		return err
	})
	return names, err
}

func (d *destination) Remove(ctx context.Context, name string) error {
	return d.request(false, func() error { return d.Folder.Remove(ctx, name) })
}

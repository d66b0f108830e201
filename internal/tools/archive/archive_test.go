package archive

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// remote is storage that is not a folder, like a bucket.
type remote struct{ Storage }

func TestHeldFileOutlivesPruning(t *testing.T) {
	for _, s := range []Storage{Folder(t.TempDir()), remote{Folder(t.TempDir())}} {
		ctx, a := t.Context(), &Archive{storage: s}
		f, err := a.WriteBytes(ctx, Place{ID: "id"}, "shard-1", ".rdb", []byte("content"))
		if err != nil {
			t.Fatal(err)
		}
		held, release, err := a.Hold(ctx, "id", f)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if got, err := held.ReadBytes(ctx, "id", f); string(got) != "content" {
				t.Errorf("%T: read %q, %v", s, got, err)
			}
			a.Remove(ctx, "id", f.Name)
		}
		release()
	}
}

// FuzzManifest gives the input a valid checksum, and uses an accepted manifest as the commands do.
func FuzzManifest(f *testing.F) {
	paths, _ := filepath.Glob("../backup/testdata/*/*/manifest.json")
	for _, path := range paths {
		var e envelope
		text, _ := os.ReadFile(path)
		if err := json.Unmarshal(text, &e); err != nil {
			f.Fatal(err)
		}
		f.Add([]byte(e.Backup))
	}
	f.Add([]byte(`{"log_end":9,"logs":[{"name":"logindex-0-a.1.9.json.zst","level":1,"covers":9}],"runs":[{"writer":"w"}]}`))
	f.Add([]byte(`{"layouts":[{"parts":[{"slots":"0-16384"}]}],"snapshots":[{"name":"shard-/../x.zst"}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		parseManifest(body)
		parseName(string(body))
		b, err := parseManifest(fmt.Appendf(nil, "{\"format\":1,\"sha256\":\"%x\",\"backup\":%s}\n", sha256.Sum256(body), body))
		if err != nil {
			return
		}
		for _, file := range b.Files() {
			if !filepath.IsLocal(file.Name) || strings.Contains(file.Name, "/") {
				t.Errorf("the file %q is accepted", file.Name)
			}
		}
		for _, r := range b.Ranges() {
			Contents{Backups: []*Backup{b}}.Choose(r.From + 1)
			b.Views(r.From)
			b.Views(r.To)
		}
		NoteAt(b.Users, b.To)
		b.Trim(b.From + (b.To-b.From)/2)
		b.Keys()
		Policy{Period: time.Second}.Decide([]*Backup{b}, b.To)
		a := &Archive{storage: &memory{}}
		a.Survey(t.Context(), b, 0)
		a.ReadLog(t.Context(), b, b.LogStart, Forever, func(Record) error { return nil })
	})
}

// FuzzLog checks that records survive being written again, and that units cover their record.
func FuzzLog(f *testing.F) {
	const set = "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n"
	for _, commands := range []string{set + set, "*1\r\n$5\r\nMULTI\r\n" + set + "*1\r\n$4\r\nEXEC\r\n", "", "#TS:1\r\n", "*0\r\n", "*-1\r\n", set[:9]} {
		f.Add(Record{Shard: 1, Offset: 7, Time: 9, Commands: []byte(commands)}.Append(nil))
	}
	f.Add([]byte("#1 0 0 9000000000000\r\n"))
	f.Fuzz(func(t *testing.T, log []byte) {
		readRecords(bufio.NewReader(bytes.NewReader(log)), func(r Record) error {
			readRecords(bufio.NewReader(bytes.NewReader(r.Append(nil))), func(again Record) error {
				if fmt.Sprint(again) != fmt.Sprint(r) {
					t.Errorf("%v is read back as %v", r, again)
				}
				return nil
			})
			var s Splitter
			var units []byte
			err := s.Units(r, func(unit []byte, _ Time, _ int64) error {
				units = append(units, unit...)
				return s.Commands(unit, func(argv [][]byte, _ []byte) error {
					IsQuiet(argv)
					return nil
				})
			})
			if err == nil && !bytes.Equal(units, r.Commands) {
				t.Errorf("%q has the units %q", r.Commands, units)
			}
			return err
		})
	})
}

// FuzzFile reads any bytes as a stored file whose checksum is right.
func FuzzFile(f *testing.F) {
	var stored bytes.Buffer
	encode(&stored, nil, func(w io.Writer) error {
		_, err := io.WriteString(w, strings.Repeat(`{"logs":[]}`, 9))
		return err
	})
	f.Add(stored.Bytes())
	f.Fuzz(func(t *testing.T, stored []byte) {
		a, file := &Archive{storage: oneFile{content: stored}}, File{"index-a.zst", int64(len(stored)), fmt.Sprintf("%x", sha256.Sum256(stored)), 1 << 16}
		if content, _ := a.ReadBytes(t.Context(), "id", file); len(content) > 1<<16 {
			t.Errorf("read %d bytes", len(content))
		}
		file.SHA256 = ""
		if _, err := a.ReadBytes(t.Context(), "id", file); !errors.Is(err, ErrDamaged) {
			t.Errorf("with a wrong checksum: %v", err)
		}
	})
}

type oneFile struct {
	Storage
	content []byte
}

func (o oneFile) Open(context.Context, string) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(o.content)), nil
}

// Slot 0 is being moved from time 20 on. Shard 2 has a newer snapshot at 30, and the cutoff is 40.
func TestTrimKeepsWhatHoldBackNeeds(t *testing.T) {
	for _, gaps := range [][]Gap{nil, {{From: 22, To: 28}}} {
		b := &Backup{From: 10, To: 50, Gaps: gaps, Snapshots: []Snapshot{{Shard: 1, Time: 1}, {Shard: 1, Time: 2}, {Shard: 2, Time: 2}, {Shard: 2, Time: 30}}}
		b.Layouts = []Layout{{5, []Part{{Shard: 1, Slots: "0"}, {Shard: 2, Slots: "1"}}}, {20, []Part{{Shard: 1, Slots: "0", At: 20}, {Shard: 2, Slots: "1"}}}}
		b.Trim(40)
		views, err := b.Views(45)
		if err != nil || b.From != 40 {
			t.Fatalf("from %d: %v", b.From, err)
		}
		if _, err := b.HoldBack(views, Slots{2}, 25); (err != nil) != (gaps != nil) {
			t.Errorf("with the gaps %v: %v", gaps, err)
		}
	}
}

func TestTimeBetweenTwoGapsStaysRestorable(t *testing.T) {
	b := &Backup{From: 1, To: 9}
	b.AddGap(Gap{From: 2, To: 5})
	b.AddGap(Gap{From: 5, To: 8})
	if !slices.Contains(b.Ranges(), Range{5, 5}) {
		t.Errorf("the ranges are %d", b.Ranges())
	}
}

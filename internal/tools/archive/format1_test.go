package archive

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
)

// trimmableFormat1 is like trimmable, but the backup has the single manifest of format 1.
func trimmableFormat1(t *testing.T) *writer {
	w := trimmable(t)
	text := w.m.files[w.b.ID+"/"+manifestPath(w.b.Seq)]
	for _, name := range append(w.m.matching(manifestName), w.m.matching(kindCheckpoint)...) {
		delete(w.m.files, name)
	}
	w.m.files[w.b.ID+"/"+manifestName] = bytes.Replace(text, fmt.Appendf(nil, `"format":%d`, plainFormat), []byte(`"format":1`), 1)
	return w
}

// An older release would read that manifest, and offer times whose files are gone.
func TestTrimReplacesTheManifestOfFormat1(t *testing.T) {
	w := trimmableFormat1(t)
	_, _, err := w.a.TrimNow(t.Context(), w.b.ID, w.b.To)
	w.check(err)
	if _, err := w.a.readManifest(t.Context(), w.b.ID, 0); !errors.Is(err, ErrNoManifest) {
		t.Errorf("reading the old manifest: got %v, want %v", err, ErrNoManifest)
	}
	if got := w.log(); got != "cd" {
		t.Errorf("the log is %q, want cd", got)
	}
}

func TestUntrimmedFormat1KeepsAnUnlistedSnapshot(t *testing.T) {
	w := trimmableFormat1(t)
	w.m.files[w.b.ID+"/shard-1-a.rdb.zst"] = nil // its writer may be about to list it
	before := w.m.matching("")
	_, _, err := w.a.TrimNow(t.Context(), w.b.ID, w.b.From)
	if w.check(err); !slices.Equal(w.m.matching(""), before) {
		t.Errorf("left: %q, want %q", w.m.matching(""), before)
	}
}

func TestInterruptedTrimOfFormat1IsCompleted(t *testing.T) {
	w := trimmableFormat1(t)
	name := w.b.ID + "/" + manifestName
	old := w.m.files[name]
	for range 2 {
		w.m.files[name] = old
		_, _, err := w.a.TrimNow(t.Context(), w.b.ID, w.b.To)
		if w.check(err); bytes.Equal(w.m.files[name], old) {
			t.Error("the old manifest is still there")
		}
	}
}

package aof

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
)

// The format is fixed, and a new mark replaces whatever the file held.
func TestSyncMarkFile(t *testing.T) {
	m := &SyncMark{FS: disk.OS{}, Path: filepath.Join(t.TempDir(), "nodes.conf.synced")}
	defer m.Close()
	if incarnation, _, err := m.Read(); incarnation != 0 || err != nil {
		t.Fatalf("without a file: incarnation %d, error %v", incarnation, err)
	}
	if err := os.WriteFile(m.Path, make([]byte, 200), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, _, err := m.Read(); err == nil {
		t.Error("a file of zeros is taken for a mark")
	}
	last := End{Seq: 3, Size: 77}
	for _, end := range []End{{Seq: 2, Size: 1 << 40}, last} {
		if err := m.Write(9, end); err != nil {
			t.Fatal(err)
		}
	}
	const want = "00000000000000000009 00000000000000000003 00000000000000000077 1392321312\n"
	if text, _ := os.ReadFile(m.Path); string(text) != want {
		t.Errorf("the file has %q, want %q", text, want)
	}
	if incarnation, end, err := m.Read(); incarnation != 9 || end != last || err != nil {
		t.Errorf("read() = %d, %v, %v, want 9 and %v", incarnation, end, err, last)
	}
}

// A mark with one changed byte is never accepted.
func FuzzSyncMark(f *testing.F) {
	f.Add(uint64(1<<64-1), uint32(1), uint32(0), uint8(19), uint8(1))
	f.Add(uint64(7), uint32(12), uint32(4096), uint8(61), uint8(3))
	f.Fuzz(func(t *testing.T, incarnation uint64, seq, size uint32, at, flip uint8) {
		end := End{Seq: int64(seq), Size: int64(size)}
		text := appendMark(nil, incarnation, end)
		if l, e, ok := parseMark(text); !ok || l != incarnation || e != end {
			t.Fatalf("parseMark(%q) = %d, %v, %v", text, l, e, ok)
		}
		text[int(at)%len(text)] ^= flip
		if _, _, ok := parseMark(text); ok != (flip == 0) {
			t.Errorf("parseMark(%q) reports %v", text, ok)
		}
	})
}

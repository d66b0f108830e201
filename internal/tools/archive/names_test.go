package archive

import "testing"

// A writer's name is random, so it can look like an extension.
func TestWriterIsNotTakenForAnExtension(t *testing.T) {
	for _, writer := range []string{"abcdefghij", "zstdefghij", "agedefghij", "tmpdefghij"} {
		for extension, unfinished := range map[string]bool{".zst": false, ".zst.age": false, ".zst.123.tmp": true} {
			name := stemAt(kindLog, 10) + "-abcdefgh.3.20." + writer + ".0123456789ab.99" + extension
			want := fileName{kindLog, 3, 10, 20, writer, "0123456789ab", 99, unfinished}
			if got := parseName(name); got != want {
				t.Errorf("parseName(%q) = %+v, want %+v", name, got, want)
			}
		}
	}
}

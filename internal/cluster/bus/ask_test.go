package bus

import "testing"

// A node's own line is told by its flags, not by its place.
func TestOwnLine(t *testing.T) {
	const table = "aa 127.0.0.1:1@2 master - 0 1 1 connected 0-5\nbb 127.0.0.1:3@4,myself myself,slave aa 0 1 1 connected\ncc 127.0.0.1:5@6,myself slave dd 0 1 1 connected\n"
	if f := ownLine(table); len(f) < 4 || f[0] != "bb" || f[3] != "aa" {
		t.Errorf("ownLine = %q, want the line of bb, which follows aa", f)
	}
	if f := ownLine("aa 127.0.0.1:1@2 master - 0 1 1 connected\n"); f != nil {
		t.Errorf("ownLine = %q, want none", f)
	}
}

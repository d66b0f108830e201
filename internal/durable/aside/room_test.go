package aside

import (
	"errors"
	"strings"
	"syscall"
	"testing"
)

func TestOnlyAnOrdinaryCopyGivesWay(t *testing.T) {
	for left, stays := range map[int]bool{99: false, 90: true, 10: true} {
		n := newNode(t, 100, 100)
		n.fullSync(FullSync{Keys: left})
		n.save()
		err := n.k.MakeRoom(syscall.ENOSPC)
		named := errors.Is(err, syscall.ENOSPC) && strings.Contains(err.Error(), "dump.rdb.aside")
		if kept := n.keysIn(suffix) == 100; kept != stays || named != stays || (err == nil) == stays {
			t.Errorf("with %d of 100 keys left, the copy is kept: %v; MakeRoom = %v", left, kept, err)
		}
	}
}

func TestOrdinaryCopyThatDoesNotFitIsNotMade(t *testing.T) {
	for _, tt := range []struct {
		name        string
		saved, left int
		goesOn      bool
	}{
		{"a file, and a small loss", 100, 99, true},
		{"a file, and a large loss", 100, 10, false},
		{"a new snapshot, and a small loss", 10, 99, true},
		{"a new snapshot, and a large loss", 10, 20, false},
	} {
		n := newNode(t, tt.saved, 100)
		n.fs.Fail(func(op, path string) error {
			if op == "write" && strings.Contains(path, suffix) {
				return syscall.ENOSPC
			}
			return nil
		})
		n.fullSync(FullSync{Keys: tt.left})
		n.save()
		if goesOn := n.keysIn("") == tt.left; goesOn != tt.goesOn {
			t.Errorf("%s: the new data is saved: %v\n%s", tt.name, goesOn, n.Book)
		}
	}
}

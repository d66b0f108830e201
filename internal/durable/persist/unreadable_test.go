package persist_test

import (
	"errors"
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// A node that took the error for a missing file would start empty, and later save that.
func TestUnreadableFileIsNoEmptyDataSet(t *testing.T) {
	f := labtest.NewDisk()
	n := labtest.New(t, f, 16<<20)
	defer n.Close()
	n.Serve()
	c := n.Client()
	c.Do("SET a 1")
	c.Do("SAVE")
	for nth, failed := 1, true; failed; nth++ {
		c.Do("DEL a")
		failing := disktest.FailRead(f, nth)
		n.NewSaver(failing, nil)
		err := n.Saver.Load(false, nil, nil)
		if failed = failing.Repair(); errors.Is(err, syscall.EIO) != failed {
			t.Errorf("operation %d has failed: %v, and Load returns %v", nth, failed, err)
		}
		n.E.EndLoad(true)
	}
	c.Do("SET a unsaved")
	n.NewSaver(disktest.FailRead(f, 1), nil)
	if err := n.Saver.Reload(false, true, false, func() {}); err == nil || c.Reply("GET a").Text() != "unsaved" {
		t.Errorf("Reload returns %v, and leaves %q", err, c.Do("GET a"))
	}
}

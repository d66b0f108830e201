package aof_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// A log is off, the data set is saved, the log is switched on, and the machine stops before
// any operation: what a save has answered is there after a start with the log. The log on
// disk is of this data set's past, or of another one: then no save touches it, until the
// log is switched on.
func TestOldLogDoesNotHideSaves(t *testing.T) {
	for _, own := range []bool{true, false} {
		t.Run(fmt.Sprint("own log ", own), func(t *testing.T) {
			for at, through := 1, false; !through; at++ {
				f := labtest.NewDisk()
				l := newLab(t, f, "data", nil).open()
				l.Client().Do("SET first 1")
				if err := l.aof.Flush(); err != nil {
					t.Fatal(err)
				}
				if own {
					l.aof.SwitchOff()
				} else {
					l.stop()
					l = newLab(t, f, "data", nil)
					l.aof.Start()
				}
				c := l.Client()
				c.Do("SET second 2")
				f.StopAt(at)
				alive := func() bool {
					_, err := disk.Open(f, "data/nothing")
					return !errors.Is(err, disktest.ErrCrashed)
				}
				saved := l.Saver.Save() == nil && alive()
				on := saved && l.aof.SwitchOn() == nil && alive()
				if on {
					through = waitRewrite(l) && alive()
				}
				f.StopAt(1)
				l.stop()
				f.Crash(rand.New(rand.NewPCG(uint64(at), 6)))

				l = newLab(t, f, "data", nil).open()
				first, second := l.Client().Do("GET first"), l.Client().Do("GET second")
				if own && first != "$1\r\n1" || !own && !on && !saved && first != "$1\r\n1" {
					t.Errorf("stopped at %d: first is %q", at, first)
				}
				if (own && saved || on) && second != "$1\r\n2" {
					t.Errorf("stopped at %d: saved %v, switched on %v, second is %q", at, saved, on, second)
				}
				l.stop()
				if at > 200 {
					t.Fatal("no end")
				}
			}
		})
	}
}

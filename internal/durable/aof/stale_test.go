package aof_test

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// afterBase is a disk that calls a function when a new base is in place.
type afterBase struct {
	disk.FS
	do func()
}

func (d afterBase) Rename(from, to string) error {
	if strings.HasSuffix(to, ".base.rdb") {
		defer d.do()
	}
	return d.FS.Rename(from, to)
}

func TestRewriteThatIsSwitchedOffAtItsEndKeepsTheOldLog(t *testing.T) {
	old := cmds("SET old 1")
	f := logWith(t, old, "")
	var l *lab
	l = newLab(t, afterBase{f, func() { l.aof.SwitchOff() }}, "data", nil)
	l.aof.Start()
	if err := l.aof.SwitchOn(); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, func() string {
		if l.info("aof_rewrites") == "0" {
			return "the rewrite does not end"
		}
		return ""
	})
	if status := l.info("aof_last_bgrewrite_status"); status != "ok" {
		t.Errorf("the status of the rewrite is %q", status)
	}
	wantContent(t, f, "appendonly.aof.manifest", []byte(oneIncr))
	wantContent(t, f, firstIncr, old)
}

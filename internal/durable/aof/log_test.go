package aof

import (
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/snapshot"
)

// nowhere is a file that takes everything.
type nowhere struct{ disk.File }

func (nowhere) Write(p []byte) (int, error) { return len(p), nil }

// Big buffers are used again while big writes keep coming, and are gone when those have ended.
func TestBigBuffersAreKeptWhileUsed(t *testing.T) {
	a, big := &AOF{e: &engine.Engine{Env: new(command.Env)}, f: nowhere{}, collect: true, o: Options{Data: &snapshot.Dataset{Changes: new(changelog.Log)}}}, make([]byte, 2*keepBuffer)
	log := func(cmds []byte) {
		a.Append(0, 0, cmds, 0)
		a.take()
		if err := a.write(); err != nil {
			t.Fatal(err)
		}
		a.trim()
	}
	for name, end := range map[string]func(){
		"silence":      a.trim,
		"small writes": func() { log(big[:100]); log(big[:100]) },
	} {
		log(big)
		if n := testing.AllocsPerRun(5, func() { log(big) }); n != 0 {
			t.Errorf("%v allocations for a big write", n)
		}
		if end(); cap(a.buf)+cap(a.out) > keepBuffer {
			t.Errorf("buffers of %d and %d bytes after %s", cap(a.buf), cap(a.out), name)
		}
	}
}

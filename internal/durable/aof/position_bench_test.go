package aof

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// BenchmarkAppend appends the SET of redis-benchmark, and takes the buffer after 32 of them.
func BenchmarkAppend(b *testing.B) {
	set := resp.AppendCommandStrings(nil, "SET", "key:000000012345", "xxx")
	for name, at := range map[string]changelog.Position{"no position": {}, "position": {State: changelog.Known, ID: strings.Repeat("a", 40)}} {
		b.Run(name, func(b *testing.B) {
			a := &AOF{e: &engine.Engine{Env: new(command.Env)}, collect: true}
			a.Moved(at)
			b.ReportAllocs()
			b.SetBytes(int64(len(set)))
			for i := int64(1); b.Loop(); i++ {
				if a.Append(0, 0, set, i*int64(len(set))); i%32 == 0 {
					a.take()
					a.out = a.out[:0]
				}
			}
		})
	}
}

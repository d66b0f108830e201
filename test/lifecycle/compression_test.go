package lifecycle

import (
	"fmt"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// Goal: with string-compression, the workloads keep their invariants through every event, and data that
// fits only compressed still fits afterwards.
// Method: the home slot is filled until its primary refuses writes. Then a third is deleted, so that the
// workloads can run.
func TestCompressedAndFull(t *testing.T) {
	proc.Long(t)
	const limit = 6 << 20
	args := []string{"--string-compression", "yes", "--maxmemory", fmt.Sprint(limit), "--maxmemory-policy", "noeviction", "--repl-backlog-size", "512kb"}
	for _, l := range layouts {
		for _, e := range events {
			name := l.name + "/" + e.name
			if e.needs != nil && !e.needs(l) {
				continue
			}
			t.Run(name, func(t *testing.T) {
				if e.name == "full-cache-beside-queue" || e.name == "move-database" { // their own data exceeds the limit
					runEvent(deploy(t, proc.Skein(t).WithProcs(4), l, slices.Concat(args[:2], e.args)...), e)
					return
				}
				d := deploy(t, proc.Skein(t).WithProcs(4), l, slices.Concat(args, e.args)...)
				pages := &workload.Values{Prefix: tagOf(homeSlot) + "page:", Kind: testvalues.JSON, Size: 1000}
				home := d.home()
				pages.Write(t, home.Client(), limit)
				remove := []any{"DEL"}
				for range pages.Count / 3 {
					pages.Count--
					remove = append(remove, pages.Key(pages.Count))
				}
				home.Must(remove...)
				if pages.Count*pages.Size < limit {
					t.Fatalf("only %d values fit", pages.Count)
				}
				d.settle()

				run := e.run
				e.errors = append([]string{"OOM"}, e.errors...)
				e.run = func(d *deployment) {
					run(d)
					d.settle()
					pages.Check(t, d.home().Client())
					for _, n := range append(d.replicas(d.home()), d.home()) {
						if saved := n.InfoInt("memory", "string_compression_saved_bytes"); int64(pages.Count*pages.Size)-saved > limit {
							t.Errorf("%s saves only %d bytes on %d values", n, saved, pages.Count)
						}
					}
				}
				runEvent(d, e)
			})
		}
	}
}

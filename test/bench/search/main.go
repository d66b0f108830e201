// Command search measures Skein's search beside Bleve, hnswlib and the vector sets of Redis, and prints
// tables in Markdown. It is a module of its own so that nothing else compiles Bleve.
// docs/dev/benchmarks.md says what it needs.
package main

import (
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/pprof"
	"strings"
	"syscall"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/test/bench/rig"
)

// bench is the rig and the flags.
type bench struct {
	*rig.Rig
	dictionary, images, neighbours, python, metric string
	stride, vectors, documents, rounds             int
}

func main() { os.Exit(rig.Main("search", os.Args[1:], run)) }

func run(r *rig.Rig) {
	b, fs := bench{Rig: r}, r.Flags
	parts := fs.String("parts", "text,vectors,restart,growth,writes", "what to measure")
	profile := fs.String("cpuprofile", "", "write a CPU profile to this file")
	fs.StringVar(&b.dictionary, "dictionary", "/usr/share/dictd/gcide.dict.dz", "from Debian's package dict-gcide")
	fs.StringVar(&b.images, "images", "/usr/share/datasets/fashion-mnist", "the folder of Debian's package dataset-fashion-mnist")
	fs.StringVar(&b.neighbours, "neighbours", "", "a file with the true neighbours, in lines of: l2 or cosine, a query's number, ten images' numbers; computed if not given")
	fs.StringVar(&b.python, "python", "/usr/bin/python3", "a Python that has hnswlib; empty leaves hnswlib out")
	fs.StringVar(&b.metric, "metric", "COSINE", "COSINE or L2")
	fs.IntVar(&b.stride, "stride", 5, "take one of this many entries of the dictionary")
	fs.IntVar(&b.vectors, "vectors", 60_000, "images in each vector index")
	fs.IntVar(&b.documents, "documents", 200_000, "documents with a TAG and a NUMERIC field")
	fs.IntVar(&b.rounds, "rounds", 5, "rounds of queries, of which the median is taken")
	r.Parse("--stride=100", "--vectors=300", "--documents=5000", "--rounds=1")
	if *profile != "" {
		rig.Check(pprof.StartCPUProfile(rig.Must(os.Create(*profile))))
		defer pprof.StopCPUProfile()
	}
	for part := range strings.SplitSeq(*parts, ",") {
		measure := map[string]func(bench){"text": measureText, "vectors": measureVectors, "restart": measureRestart, "growth": measureGrowth, "writes": measureWrites}[part]
		if measure == nil {
			rig.Check(fmt.Errorf("no part is called %q", part))
		}
		measure(b)
	}
}

func readGzip(path string) []byte {
	f := rig.Must(os.Open(path))
	defer f.Close()
	return rig.Must(io.ReadAll(rig.Must(gzip.NewReader(f))))
}

// A clock returns the CPU seconds that a process has used.
type clock func() float64

func ownCPU() float64 {
	var u syscall.Rusage
	rig.Check(syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9
}

func seconds(now clock, f func()) float64 {
	runtime.GC()
	start := now()
	f()
	return now() - start
}

// A round measures something once, and returns CPU microseconds per call.
type round func() float64

func calls(now clock, n int, f func(i int)) round {
	return func() float64 {
		return 1e6 / float64(n) * seconds(now, func() {
			for i := range n {
				f(i)
			}
		})
	}
}

func (b bench) medians(contestants ...round) []float64 {
	return rig.ByTurns(b.rounds, contestants, func(measure round) float64 { return measure() })
}

// A library is an index of Skein in this process.
type library struct {
	*index.Index
	def *schema.Index
}

func newLibrary(fields string) library {
	def := rig.Must(schema.Parse(schema.Bytes(strings.Fields("idx SCHEMA " + fields)...)))
	return library{index.New(def, rig.Must(mem.New(mem.Options{Reserve: 2 << 30, HugePages: true}))), def}
}

func (l library) put(key int, values ...string) {
	d, b := index.Doc{Key: fmt.Append(nil, key), Score: 1}, l.NewBatch()
	for _, v := range values {
		d.Fields = append(d.Fields, index.Value{Present: true, Strings: schema.Bytes(v)})
	}
	rig.Check(b.Put(&d))
	rig.Must(b.Commit())
}

func (l library) search(q string, params map[string]string) index.Result {
	r := &index.Request{Query: rig.Must(query.Parse(l.def, q, query.Options{Dialect: 2, Params: params})), Limit: 10}
	r.MaxExpansions = 10000
	return index.Merge(r, rig.Must(l.Search(r)))
}

// measureGrowth asks for ten documents that lie far apart, and for others each time.
func measureGrowth(b bench) {
	var rounds []round
	for _, n := range []int{b.documents / 10, b.documents} {
		l := newLibrary("t TAG n NUMERIC")
		for i := range n {
			l.put(i, fmt.Sprint("t", i%(n/10)), fmt.Sprint(i%(n/10)))
		}
		defer l.Close()
		for _, q := range []string{"@t:{t%d}", "@n:[%d %[1]d]"} {
			rounds = append(rounds, calls(ownCPU, 4000, func(i int) {
				if l.search(fmt.Sprintf(q, i*7919%(n/10)), nil).Total != 10 {
					panic("a query did not match ten documents")
				}
			}))
		}
	}
	m := b.medians(rounds...)
	rig.Caption("A TAG query with ten matches takes %.1f µs among %v documents, and %.1f µs among %v. A NUMERIC query takes %.1f and %.1f µs.",
		m[0], b.documents/10, m[2], b.documents, m[1], m[3])
}

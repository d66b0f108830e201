// Command search measures Skein's search beside Bleve, hnswlib and the vector sets of Redis, and prints
// tables in Markdown. It is a module of its own so that nothing else compiles Bleve.
// docs/reference/performance.md says what it needs.
package main

import (
	"compress/gzip"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
)

var (
	parts      = flag.String("parts", "text,vectors,growth,writes", "what to measure")
	dictionary = flag.String("dictionary", "/usr/share/dictd/gcide.dict.dz", "from Debian's package dict-gcide")
	images     = flag.String("images", "/usr/share/datasets/fashion-mnist", "the folder of Debian's package dataset-fashion-mnist")
	neighbours = flag.String("neighbours", "", "a file with the true neighbours, in lines of: l2 or cosine, a query's number, ten images' numbers; computed if not given")
	python     = flag.String("python", "/usr/bin/python3", "a Python that has hnswlib")
	skein      = flag.String("server", "", "skein-server; without it only the library is measured")
	peer       = flag.String("peer", "", "redis-server 8.8")
)

func main() {
	profile := flag.String("cpuprofile", "", "write a CPU profile to this file")
	if flag.Parse(); *profile != "" {
		check(pprof.StartCPUProfile(must(os.Create(*profile))))
		defer pprof.StopCPUProfile()
	}
	for part := range strings.SplitSeq(*parts, ",") {
		measure := map[string]func(){"text": measureText, "vectors": measureVectors, "growth": measureGrowth, "writes": measureWrites}[part]
		if measure == nil {
			fmt.Fprintf(os.Stderr, "no part is called %q\n", part)
			os.Exit(2)
		}
		measure()
	}
}

// check panics, so that deferred calls stop the servers.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func table(columns ...string) {
	fmt.Printf("\n| %s |\n|%s\n", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
}

func readGzip(path string) []byte {
	f := must(os.Open(path))
	defer f.Close()
	return must(io.ReadAll(must(gzip.NewReader(f))))
}

// A clock returns the CPU seconds that a process has used.
type clock func() float64

func ownCPU() float64 {
	var u syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &u))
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

// medians lets the contestants take turns, so that other load on the machine affects them alike.
func medians(contestants ...round) (micros []float64) {
	const rounds = 9
	all := make([][]float64, len(contestants))
	for range rounds {
		for i, measure := range contestants {
			all[i] = append(all[i], measure())
		}
	}
	for _, times := range all {
		slices.Sort(times)
		micros = append(micros, times[rounds/2])
	}
	return micros
}

// A library is an index of Skein in this process.
type library struct {
	*index.Index
	def *schema.Index
}

func newLibrary(fields string) library {
	def := must(schema.Parse(schema.Bytes(strings.Fields("idx SCHEMA " + fields)...)))
	return library{index.New(def, must(mem.New(mem.Options{Reserve: 2 << 30, HugePages: true}))), def}
}

func (l library) put(key int, values ...string) {
	d, b := index.Doc{Key: fmt.Append(nil, key), Score: 1}, l.NewBatch()
	for _, v := range values {
		d.Fields = append(d.Fields, index.Value{Present: true, Strings: schema.Bytes(v)})
	}
	check(b.Put(&d))
	must(b.Commit())
}

func (l library) search(q string, params map[string]string) index.Result {
	r := &index.Request{Query: must(query.Parse(l.def, q, query.Options{Dialect: 2, Params: params})), Limit: 10}
	r.MaxExpansions = 10000
	return index.Merge(r, must(l.Search(r)))
}

// measureGrowth asks for ten documents that lie far apart, and for others each time.
func measureGrowth() {
	table("Documents", "TAG query", "NUMERIC query")
	var rounds []round
	for _, n := range []int{100_000, 1_000_000} {
		l := newLibrary("t TAG n NUMERIC")
		for i := range n {
			l.put(i, fmt.Sprint("t", i%(n/10)), fmt.Sprint(i%(n/10)))
		}
		defer l.Close()
		for _, q := range []string{"@t:{t%d}", "@n:[%d %[1]d]"} {
			rounds = append(rounds, calls(ownCPU, 20_000, func(i int) {
				if l.search(fmt.Sprintf(q, i*7919%(n/10)), nil).Total != 10 {
					panic("a query did not match ten documents")
				}
			}))
		}
	}
	m := medians(rounds...)
	fmt.Printf("| 100,000 | %.1f µs | %.1f µs |\n| 1,000,000 | %.1f µs | %.1f µs |\n", m[0], m[1], m[2], m[3])
}

package main

import (
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/skeindb/skein/test/bench/rig"
)

// modules measures the types that Redis has as modules. Only vector sets are part of every build of Redis 8,
// so the other rows are compared with Skein's own strings, or with a fixed number.
func modules(r *rig.Rig) {
	images := r.Flags.String("images", "/usr/share/datasets/fashion-mnist", "the folder of Debian's package dataset-fashion-mnist")
	rounds := r.Flags.Int("rounds", 9, "rounds of each measurement of CPU time; vector sets get a third of them")
	parts := r.Flags.String("parts", ".", "a regular expression for the parts: commands, memory, vectors")
	r.TableFlags("")
	r.Parse()
	r.PinSelf()
	wanted := rig.Must(regexp.Compile(*parts))
	var t rig.Table
	t.Header("", "Skein", "compared with", "ratio", "aim")
	row := func(name, format string, ours, theirs float64, other string, aim float64) {
		t.Row(name, fmt.Sprintf(format, ours), fmt.Sprintf(format, theirs)+", "+other, rig.Ratio(ours/theirs, aim), fmt.Sprintf("%.2f", aim))
	}
	if wanted.MatchString("commands") {
		moduleCommands(r, *rounds, row)
	}
	if wanted.MatchString("memory") {
		moduleMemory(r, row)
	}
	if wanted.MatchString("vectors") {
		r.NeedPeer()
		vectorSets(r, *images, max(*rounds/3, 1), row)
	}
	r.Save("bench-modules", &t)
}

type moduleRow func(name, format string, ours, theirs float64, other string, aim float64)

// order returns a JSON document of at least some bytes.
func order(bytes int) string {
	var b strings.Builder
	b.WriteString(`{"id":12345,"name":"Ann Example","active":true,"items":[`)
	for i := 0; b.Len() < bytes; i++ {
		fmt.Fprintf(&b, `{"sku":"A-%d","title":"A thing with a name %d","price":19.99,"qty":%d,"tags":["x","yz"]},`, i, i, i%100)
	}
	return strings.TrimSuffix(b.String(), ",") + "]}"
}

// cpuPerCommand returns the microseconds that a server needs for each of n pipelined commands.
func cpuPerCommand(s *rig.Server, n int, command func(i int) []string) float64 {
	before := s.CPU().Nanos
	s.Fill(func(send func(...string)) {
		for i := range n {
			send(command(i)...)
		}
	})
	return (s.CPU().Nanos - before) / float64(n) / 1000
}

func moduleCommands(r *rig.Rig, rounds int, row moduleRow) {
	const keys, requests = 1000, 50_000
	s, document, round := r.Start(r.Skein), order(1000), 0
	defer s.Kill()
	on := func(name, prefix string, rest ...string) func(int) []string {
		return func(i int) []string { return append([]string{name, prefix + itoa(i%keys)}, rest...) }
	}
	numbered := func(name, prefix string, rest ...string) func(int) []string {
		return func(i int) []string {
			return append([]string{name, prefix + itoa(i%keys), itoa(1_700_000_000_000 + (round*requests+i)/keys*1000)}, rest...)
		}
	}
	commands := []struct {
		name, base string
		aim        float64
		command    func(int) []string
	}{
		{"SET of the same text", "", 0, on("SET", "text:", document)},
		{"GET of the same text", "", 0, on("GET", "text:")},
		{"SET", "", 0, numbered("SET", "small:")},
		{"JSON.SET of 1 kB", "SET of the same text", 3, on("JSON.SET", "json:", "$", document)},
		{"JSON.GET of 1 kB", "GET of the same text", 3, on("JSON.GET", "json:", "$")},
		{"BF.ADD", "SET", 1.5, numbered("BF.ADD", "filter:")},
		{"BF.EXISTS", "SET", 1.5, numbered("BF.EXISTS", "filter:")},
		{"TS.ADD", "SET", 1.5, numbered("TS.ADD", "series:", "21.5")},
	}
	for i := range keys {
		s.Do("BF.RESERVE", "filter:"+itoa(i), "0.01", itoa((rounds+1)*requests/keys))
	}
	micros := map[string][]float64{}
	for round = range rounds + 1 {
		for _, c := range commands {
			if cost := cpuPerCommand(s, requests, c.command); round > 0 { // the first round creates the keys
				micros[c.name] = append(micros[c.name], cost)
			}
		}
	}
	for _, c := range commands {
		if c.base != "" {
			row("µs per "+c.name, "%.2f", rig.Median(micros[c.name]), rig.Median(micros[c.base]), c.base, c.aim)
		}
	}
}

func moduleMemory(r *rig.Rig, row moduleRow) {
	s := r.Start(r.Skein)
	defer s.Kill()
	usage := func(key string) float64 { return float64(s.Do("MEMORY", "USAGE", key, "SAMPLES", "0").Int) }
	for _, kB := range []int{1, 10, 1000} {
		document := order(1000 * kB)
		s.Do("JSON.SET", "json", "$", document)
		row(fmt.Sprintf("bytes of a JSON document of %d kB", kB), "%.0f", usage("json"), float64(len(document)), "its text", 1.2)
	}
	const samples = 50_000
	rnd := rand.New(rand.NewPCG(1, 1))
	for _, series := range []struct {
		name  string
		redis float64 // as measured with RedisTimeSeries 8.8.0
		value func(i int) string
	}{
		{"a constant", 0.34, func(int) string { return "1" }},
		{"a counter", 1.69, itoa},
		{"random numbers", 7.60, func(int) string { return fmt.Sprint(rnd.Float64()) }},
	} {
		cpuPerCommand(s, samples, func(i int) []string {
			return []string{"TS.ADD", series.name, itoa(1_700_000_000_000 + 1000*i), series.value(i)}
		})
		row("bytes per sample of "+series.name, "%.2f", usage(series.name)/samples, series.redis, "Redis 8.8.0", 1)
	}
}

const imagePixels = 28 * 28

// readImages returns the first n images of a file in the format of MNIST.
func readImages(path string, n int) [][]byte {
	const header = 16
	f := rig.Must(os.Open(path))
	defer f.Close()
	b := make([]byte, header+n*imagePixels)
	rig.Must(io.ReadFull(rig.Must(gzip.NewReader(f)), b))
	return slices.Collect(slices.Chunk(b[header:], imagePixels))
}

func asFloats(image []byte) string {
	var b []byte
	for _, pixel := range image {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(float32(pixel)))
	}
	return string(b)
}

// nearestTen returns the names of the ten images with the greatest cosine similarity to a query.
func nearestTen(images [][]byte, query []byte) (names []string) {
	similarity, ranked := make([]float64, len(images)), make([]int, len(images))
	for i, image := range images {
		dot, squares := 0, 0
		for k, pixel := range image {
			dot, squares = dot+int(pixel)*int(query[k]), squares+int(pixel)*int(pixel)
		}
		similarity[i], ranked[i] = float64(dot)/math.Sqrt(float64(squares)), i
	}
	slices.SortFunc(ranked, func(a, b int) int { return cmp.Compare(similarity[b], similarity[a]) })
	for _, i := range ranked[:10] {
		names = append(names, itoa(i))
	}
	return names
}

func vectorSets(r *rig.Rig, folder string, rounds int, row moduleRow) {
	images := readImages(filepath.Join(folder, "train-images-idx3-ubyte.gz"), 10_000)
	queries := readImages(filepath.Join(folder, "t10k-images-idx3-ubyte.gz"), 100)
	var truth [][]string
	for _, query := range queries {
		truth = append(truth, nearestTen(images, query))
	}
	var add, search, bytes, missed [2][]float64
	for range rounds {
		for i, p := range r.Programs()[:2] {
			s := r.Start(p)
			before := s.Info("used_memory")
			add[i] = append(add[i], cpuPerCommand(s, len(images), func(k int) []string { return []string{"VADD", "v", "FP32", asFloats(images[k]), itoa(k)} }))
			bytes[i] = append(bytes[i], float64(s.Do("MEMORY", "USAGE", "v", "SAMPLES", "0").Int)/float64(len(images)))
			fmt.Printf("%s: used_memory grew by %.0f bytes per element\n", p.Name, (s.Info("used_memory")-before)/float64(len(images)))
			// Redis searches on a new thread each time, whose CPU time is gone with it. NOTHREAD also spares it that cost.
			search[i] = append(search[i], cpuPerCommand(s, 20*len(queries), func(k int) []string {
				return []string{"VSIM", "v", "FP32", asFloats(queries[k%len(queries)]), "NOTHREAD"}
			}))
			misses := 10 * len(queries)
			for k, query := range queries {
				for _, name := range s.Do("VSIM", "v", "FP32", asFloats(query)).Elems {
					if slices.Contains(truth[k], name.Text()) {
						misses--
					}
				}
			}
			missed[i] = append(missed[i], float64(misses))
			s.Kill()
		}
	}
	peer := r.Peers[0].Name
	row("µs per VADD", "%.0f", rig.Median(add[0]), rig.Median(add[1]), peer, 0.7)
	row("µs per VSIM", "%.0f", rig.Median(search[0]), rig.Median(search[1]), peer, 0.7)
	row("bytes per element of a vector set", "%.0f", rig.Median(bytes[0]), rig.Median(bytes[1]), peer, 0.7)
	row("of the 1,000 nearest images, not found by VSIM", "%.0f", rig.Median(missed[0]), rig.Median(missed[1]), peer, 1)
}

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
// so the other rows are compared with Skein's own strings.
func modules(r *rig.Rig) {
	images := r.Flags.String("images", "/usr/share/datasets/fashion-mnist", "the folder of Debian's package dataset-fashion-mnist")
	rounds := r.Flags.Int("rounds", 9, "rounds of each measurement of CPU time; vector sets get a third of them")
	parts := r.Flags.String("parts", ".", "a regular expression for the parts: commands, memory, vectors")
	count := r.Flags.Int("vectors", 10_000, "images in the vector set")
	r.Parse("--rounds=1", "--vectors=500")
	r.PinSelf()
	wanted := rig.Must(regexp.Compile(*parts))
	if wanted.MatchString("commands") {
		moduleCommands(r, *rounds)
	}
	if wanted.MatchString("memory") {
		moduleMemory(r)
	}
	if wanted.MatchString("vectors") {
		r.NeedPeer()
		vectorSets(r, *images, max(*rounds/3, 1), *count)
	}
}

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
	before := s.CPUNanos()
	s.Fill(func(send func(...string)) {
		for i := range n {
			send(command(i)...)
		}
	})
	return (s.CPUNanos() - before) / float64(n) / 1000
}

func moduleCommands(r *rig.Rig, rounds int) {
	const keys, requests = 1000, 20_000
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
		command    func(int) []string
	}{
		{"SET of the same text", "", on("SET", "text:", document)},
		{"GET of the same text", "", on("GET", "text:")},
		{"SET", "", numbered("SET", "small:")},
		{"JSON.SET of 1 kB", "SET of the same text", on("JSON.SET", "json:", "$", document)},
		{"JSON.GET of 1 kB", "GET of the same text", on("JSON.GET", "json:", "$")},
		{"BF.ADD", "SET", numbered("BF.ADD", "filter:")},
		{"BF.EXISTS", "SET", numbered("BF.EXISTS", "filter:")},
		{"TS.ADD", "SET", numbered("TS.ADD", "series:", "21.5")},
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
	rig.Caption("These builds of the peers lack JSON, Bloom filters and time series, so the comparison is with Skein's `SET` of a like value, or `GET` for `JSON.GET`. Pipelines of 1,000; median of %v rounds.", rounds)
	rig.Header("µs", "Command", "String", "Ratio")
	for _, c := range commands {
		if c.base != "" {
			ours, base := rig.Median(micros[c.name]), rig.Median(micros[c.base])
			rig.Figures(c.name, ours, base, ours/base)
		}
	}
}

func moduleMemory(r *rig.Rig) {
	s := r.Start(r.Skein)
	defer s.Kill()
	usage := func(key string) float64 { return float64(s.Do("MEMORY", "USAGE", key, "SAMPLES", "0").Int) }
	document := order(10_000)
	s.Do("JSON.SET", "json", "$", document)
	perSample := func(key string, value func(i int) string) float64 {
		const samples = 50_000
		cpuPerCommand(s, samples, func(i int) []string { return []string{"TS.ADD", key, itoa(1_700_000_000_000 + 1000*i), value(i)} })
		return usage(key) / samples
	}
	rnd := rand.New(rand.NewPCG(1, 1))
	rig.Caption("A JSON document of %v bytes takes %v. A time series takes %.2f bytes per sample of a counter, and %.2f of random numbers.",
		len(document), int(usage("json")), perSample("counter", itoa), perSample("random", func(int) string { return fmt.Sprint(rnd.Float64()) }))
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

func vectorSets(r *rig.Rig, folder string, rounds, count int) {
	images := readImages(filepath.Join(folder, "train-images-idx3-ubyte.gz"), count)
	queries := readImages(filepath.Join(folder, "t10k-images-idx3-ubyte.gz"), 100)
	var truth [][]string
	for _, query := range queries {
		truth = append(truth, nearestTen(images, query))
	}
	var add, search, threaded, bytes, missed [2][]float64
	for range rounds {
		for i, p := range r.Programs()[:2] {
			s := r.Start(p)
			add[i] = append(add[i], cpuPerCommand(s, len(images), func(k int) []string { return []string{"VADD", "v", "FP32", asFloats(images[k]), itoa(k)} }))
			bytes[i] = append(bytes[i], float64(s.Do("MEMORY", "USAGE", "v", "SAMPLES", "0").Int)/float64(len(images)))
			// Redis searches on a new thread each time. NOTHREAD spares it that cost.
			search[i] = append(search[i], cpuPerCommand(s, 10*len(queries), func(k int) []string {
				return []string{"VSIM", "v", "FP32", asFloats(queries[k%len(queries)]), "NOTHREAD"}
			}))
			threaded[i] = append(threaded[i], cpuPerCommand(s, 10*len(queries), func(k int) []string {
				return []string{"VSIM", "v", "FP32", asFloats(queries[k%len(queries)])}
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
	rig.Caption("A vector set with default options holds %v images of Fashion-MNIST, and finds the ten nearest to %v others; median of %v rounds.", count, len(queries), rounds)
	rig.Header("", "Skein", r.Peers[0].Name, "Ratio")
	rig.Lower("VADD, µs", rig.Each(add[:], rig.Median))
	rig.Lower("VSIM, µs", rig.Each(threaded[:], rig.Median))
	rig.Lower("VSIM NOTHREAD, µs", rig.Each(search[:], rig.Median))
	rig.Lower("Bytes per vector, by MEMORY USAGE", rig.Each(bytes[:], rig.Median))
	rig.Lower("Neighbours missed", rig.Each(missed[:], rig.Median))
}

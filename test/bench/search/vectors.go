package main

import (
	"cmp"
	_ "embed"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/skeindb/skein/test/bench/rig"
)

const pixels, queries, wantedRecall = 784, 100, 0.98

//go:embed hnsw.py
var hnswlibScript string

func (b bench) readImages(name string, n int) (raw [][]byte, blobs []string) {
	for image := range slices.Chunk(readGzip(b.images + "/" + name + "-images-idx3-ubyte.gz")[16:][:n*pixels], pixels) {
		var blob []byte
		for _, p := range image {
			blob = binary.LittleEndian.AppendUint32(blob, math.Float32bits(float32(p)))
		}
		raw, blobs = append(raw, image), append(blobs, string(blob))
	}
	return raw, blobs
}

// trueNeighbours returns the ten nearest images by exact arithmetic.
func trueNeighbours(all [][]byte, q []byte, metric string) (keys []string) {
	order, rank := make([]int, len(all)), make([]float64, len(all))
	for i, image := range all {
		dot, squares := 0, 0
		for j, p := range image {
			dot, squares = dot+int(p)*int(q[j]), squares+int(p)*int(p)
		}
		if order[i], rank[i] = i, float64(squares-2*dot); metric == "COSINE" {
			rank[i] = -float64(dot) / math.Sqrt(float64(squares))
		}
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(rank[a], rank[b]) })
	for _, i := range order[:10] {
		keys = append(keys, fmt.Sprint(i))
	}
	return keys
}

// readNeighbours returns the ten nearest images for each query, from the file of the flag.
func (b bench) readNeighbours() [][]string {
	byQuery, all := map[string][]string{}, make([][]string, queries)
	for line := range strings.Lines(string(rig.Must(os.ReadFile(b.neighbours)))) {
		if words := strings.Fields(line); len(words) > 2 && strings.EqualFold(words[0], b.metric) {
			byQuery[words[1]] = words[2:]
		}
	}
	for q := range all {
		if all[q] = byQuery[fmt.Sprint(q)]; len(all[q]) != 10 {
			rig.Check(fmt.Errorf("%s does not have ten neighbours for query %d and the metric %s", b.neighbours, q, b.metric))
		}
	}
	return all
}

// A trial is the outcome of all queries with one effort.
type trial struct {
	Micros float64
	Found  [queries][]string
}

func trials(now clock, ask func(q, effort int) []string) func(int) trial {
	return func(effort int) (t trial) {
		t.Micros = calls(now, 5*queries, func(i int) { t.Found[i%queries] = ask(i%queries, effort) })()
		return t
	}
}

type contest struct {
	bench
	docs, asks []string
	truth      [][]string
	recalls    []string
	entrants   []round
	stops      []func()
}

func vectorField(metric string) string {
	return fmt.Sprint("v VECTOR HNSW 6 TYPE FLOAT32 DIM ", pixels, " DISTANCE_METRIC ", metric)
}

func knn(effort int) string { return fmt.Sprintf("*=>[KNN 10 @v $v EF_RUNTIME %d]", effort) }

func measureVectors(b bench) {
	rawDocs, docs := b.readImages("train", b.vectors)
	rawAsks, asks := b.readImages("t10k", queries)
	c := contest{bench: b, docs: docs, asks: asks}
	if b.neighbours != "" {
		c.truth = b.readNeighbours()
	} else {
		for _, q := range rawAsks {
			c.truth = append(c.truth, trueNeighbours(rawDocs, q, b.metric))
		}
	}
	rig.Caption("Each index finds the ten nearest of %v images by %s, with the lowest EF that gives a recall of %v. Redis's vectors are not quantized.", b.vectors, b.metric, wantedRecall)
	rig.Header("µs per query", "Skein", "Other", "Ratio", "Recalls")
	if b.python != "" {
		c.inProcess()
		c.hnswlib()
		c.finish("Library against hnswlib")
	}
	if len(b.Peers) > 0 && b.Peers[0].Is("Redis 8") && b.metric == "COSINE" {
		c.server()
		c.vectorSet()
		c.finish("FT.SEARCH against Redis's VSIM NOTHREAD")
	} else {
		rig.Progress("VSIM is left out: it needs Redis 8 as the first peer, and the metric COSINE")
	}
}

// finish prints the row of the contestants that have entered, and stops them.
func (c *contest) finish(name string) {
	rig.Lower(name, c.medians(c.entrants...), strings.Join(c.recalls, ", "))
	for _, stop := range c.stops {
		stop()
	}
	c.entrants, c.recalls, c.stops = nil, nil, nil
}

// enter adds a contestant with the least effort that reaches the wanted recall.
func (c *contest) enter(try func(effort int) trial) {
	for effort := 10; ; effort++ {
		t, right := try(effort), 0.0
		for q, found := range t.Found {
			for _, key := range c.truth[q] {
				if slices.Contains(found, key) {
					right++
				}
			}
		}
		if recall := right / (10 * queries); recall >= wantedRecall {
			c.recalls = append(c.recalls, fmt.Sprintf("%.3f", recall))
			c.entrants = append(c.entrants, func() float64 { return try(effort).Micros })
			return
		} else if effort == 200 {
			rig.Check(fmt.Errorf("the recall is only %.3f with an EF of %d", recall, effort))
		}
	}
}

func (c *contest) inProcess() {
	l := newLibrary(vectorField(c.metric))
	c.stops = append(c.stops, l.Close)
	for i, v := range c.docs {
		l.put(i, v)
	}
	c.enter(trials(ownCPU, func(q, effort int) (keys []string) {
		for _, h := range l.search(knn(effort), map[string]string{"v": c.asks[q]}).Hits {
			keys = append(keys, h.Key)
		}
		return keys
	}))
}

func (c *contest) hnswlib() {
	cmd := exec.Command(c.python, "-c", hnswlibScript, c.images, c.metric, fmt.Sprint(c.vectors), fmt.Sprint(queries))
	cmd.Stderr = os.Stderr
	in, out := rig.Must(cmd.StdinPipe()), json.NewDecoder(rig.Must(cmd.StdoutPipe()))
	rig.Check(cmd.Start())
	c.stops = append(c.stops, func() {
		in.Close()
		cmd.Wait()
	})
	c.enter(func(effort int) (t trial) {
		fmt.Fprintln(in, effort)
		rig.Check(out.Decode(&t))
		return t
	})
}

func (c *contest) server() {
	s := server{c.Start(c.Skein)}
	c.stops = append(c.stops, s.Kill)
	s.createIndex(vectorField(c.metric))
	s.load(c.vectors, func(i int) []any { return []any{"HSET", i, "v", c.docs[i]} })
	s.awaitIndex(c.vectors)
	c.enter(trials(s.cpu, func(q, effort int) []string {
		return s.strings("FT.SEARCH", "idx", knn(effort), "NOCONTENT", "PARAMS", 2, "v", c.asks[q], "DIALECT", 2)[1:]
	}))
}

func (c *contest) vectorSet() {
	s := server{c.Start(c.Peers[0])}
	c.stops = append(c.stops, s.Kill)
	s.load(c.vectors, func(i int) []any { return []any{"VADD", "set", "FP32", c.docs[i], i, "NOQUANT"} })
	c.enter(trials(s.cpu, func(q, effort int) []string {
		return s.strings("VSIM", "set", "FP32", c.asks[q], "COUNT", 10, "EF", effort, "NOTHREAD")
	}))
}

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
)

const pixels, documents, queries, wantedRecall = 784, 10_000, 100, 0.97

//go:embed hnsw.py
var hnswlibScript string

func readImages(name string, n int) (raw [][]byte, blobs []string) {
	for image := range slices.Chunk(readGzip(*images + "/" + name + "-images-idx3-ubyte.gz")[16:][:n*pixels], pixels) {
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
func readNeighbours(metric string) [][]string {
	byQuery, all := map[string][]string{}, make([][]string, queries)
	for line := range strings.Lines(string(must(os.ReadFile(*neighbours)))) {
		if words := strings.Fields(line); len(words) > 2 && strings.EqualFold(words[0], metric) {
			byQuery[words[1]] = words[2:]
		}
	}
	for q := range all {
		if all[q] = byQuery[fmt.Sprint(q)]; len(all[q]) != 10 {
			check(fmt.Errorf("%s does not have ten neighbours for query %d and the metric %s", *neighbours, q, metric))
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
	metric     string
	docs, asks []string
	truth      [][]string
	labels     []string
	rounds     []round
	stops      []func()
}

func vectorField(metric string) string {
	return fmt.Sprint("v VECTOR HNSW 6 TYPE FLOAT32 DIM ", pixels, " DISTANCE_METRIC ", metric)
}

func knn(effort int) string { return fmt.Sprintf("*=>[KNN 10 @v $v EF_RUNTIME %d]", effort) }

func measureVectors() {
	rawDocs, docs := readImages("train", documents)
	rawAsks, asks := readImages("t10k", queries)
	table("Metric", "Index", "EF", "Recall", "CPU per query")
	for _, metric := range []string{"L2", "COSINE"} {
		c := contest{metric: metric, docs: docs, asks: asks}
		if *neighbours != "" {
			c.truth = readNeighbours(metric)
		} else {
			for _, q := range rawAsks {
				c.truth = append(c.truth, trueNeighbours(rawDocs, q, metric))
			}
		}
		c.run()
	}
}

func (c *contest) run() {
	defer func() {
		for _, stop := range c.stops {
			stop()
		}
	}()
	c.inProcess()
	c.hnswlib()
	if *skein != "" {
		c.server()
	}
	if *peer != "" && c.metric == "COSINE" {
		c.vectorSet("NOQUANT")
		c.vectorSet("Q8")
	}
	for i, micros := range medians(c.rounds...) {
		fmt.Printf("| %s | %s | %.0f µs |\n", c.metric, c.labels[i], micros)
	}
}

// enter adds a contestant with the least effort that reaches the wanted recall.
func (c *contest) enter(name string, try func(effort int) trial) {
	for effort := 10; ; effort += max(2, (effort-10)/2) {
		t, right := try(effort), 0.0
		for q, found := range t.Found {
			for _, key := range c.truth[q] {
				if slices.Contains(found, key) {
					right++
				}
			}
		}
		if recall := right / (10 * queries); recall >= wantedRecall || effort > 200 {
			c.labels = append(c.labels, fmt.Sprintf("%s | %d | %.3f", name, effort, recall))
			c.rounds = append(c.rounds, func() float64 { return try(effort).Micros })
			return
		}
	}
}

func (c *contest) inProcess() {
	l := newLibrary(vectorField(c.metric))
	c.stops = append(c.stops, l.Close)
	for i, v := range c.docs {
		l.put(i, v)
	}
	c.enter("Skein, as a library", trials(ownCPU, func(q, effort int) (keys []string) {
		for _, h := range l.search(knn(effort), map[string]string{"v": c.asks[q]}).Hits {
			keys = append(keys, h.Key)
		}
		return keys
	}))
}

func (c *contest) hnswlib() {
	cmd := exec.Command(*python, "-c", hnswlibScript, *images, c.metric, fmt.Sprint(documents), fmt.Sprint(queries))
	cmd.Stderr = os.Stderr
	in, out := must(cmd.StdinPipe()), json.NewDecoder(must(cmd.StdoutPipe()))
	check(cmd.Start())
	c.stops = append(c.stops, func() {
		in.Close()
		cmd.Wait()
	})
	c.enter("hnswlib", func(effort int) (t trial) {
		fmt.Fprintln(in, effort)
		check(out.Decode(&t))
		return t
	})
}

func (c *contest) server() {
	s := startServer(*skein)
	c.stops = append(c.stops, s.close)
	s.createIndex(vectorField(c.metric))
	s.load(documents, func(i int) []any { return []any{"HSET", i, "v", c.docs[i]} })
	c.enter("Skein, FT.SEARCH", trials(s.cpu, func(q, effort int) []string {
		return s.strings("FT.SEARCH", "idx", knn(effort), "NOCONTENT", "PARAMS", 2, "v", c.asks[q], "DIALECT", 2)[1:]
	}))
}

func (c *contest) vectorSet(quantization string) {
	s := startServer(*peer)
	c.stops = append(c.stops, s.close)
	s.load(documents, func(i int) []any { return []any{"VADD", "set", "FP32", c.docs[i], i, quantization} })
	for _, options := range [][]any{nil, {"NOTHREAD"}} {
		c.enter(strings.TrimSpace("Redis, "+quantization+", VSIM "+fmt.Sprint(options...)), trials(s.cpu, func(q, effort int) []string {
			return s.strings(append([]any{"VSIM", "set", "FP32", c.asks[q], "COUNT", 10, "EF", effort}, options...)...)
		}))
	}
}

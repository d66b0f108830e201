package main

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/testvalues"
	"github.com/skeindb/skein/test/bench/rig"
)

// compression measures what string-compression saves and costs. No value occurs twice.
func compression(r *rig.Rig) {
	megabytes := r.Flags.Int("megabytes", 100, "of values in each set")
	rounds := r.Flags.Int("rounds", 15, "rounds of the CPU times, of which the median is taken")
	tables := r.Flags.String("tables", "memory,cpu", "what to measure")
	r.Parse("--megabytes=1", "--rounds=1")
	r.PinSelf()
	on := r.Skein.With("--string-compression", "yes")
	if strings.Contains(*tables, "memory") {
		compressedMemory(r, on, *megabytes*1e6)
	}
	if strings.Contains(*tables, "cpu") {
		compressionCosts(r, on, *megabytes*1e6, *rounds)
	}
}

func generate(kind testvalues.Kind, size, total int) (values []string) {
	for i := range total / size {
		values = append(values, string(kind(i, size)))
	}
	return values
}

// goSource returns distinct pieces of the source code of Go, in random order. They stand for text without a template.
func goSource(size, total int) (values []string) {
	root := filepath.Join(strings.TrimSpace(string(rig.Must(exec.Command("go", "env", "GOROOT").Output()))), "src") + "/"
	rig.Check(filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && strings.HasSuffix(path, ".go") && len(values)*size < total {
			for text := string(rig.Must(os.ReadFile(path))); len(text) >= size; text = text[size:] {
				values = append(values, text[:size])
			}
		}
		return err
	}))
	slices.Sort(values)
	values = slices.Compact(values)
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(values), func(i, j int) { values[i], values[j] = values[j], values[i] })
	return values
}

// debianPackages returns the entries of this machine's package index as JSON arrays of so many. It returns none without apt.
func debianPackages(perValue, total int) (values []string) {
	for packages := range slices.Chunk(debianIndex(), perValue) {
		if total <= 0 {
			break
		}
		value := rig.Must(json.Marshal(packages))
		values, total = append(values, string(value)), total-len(value)
	}
	return values
}

// debianIndex returns the fields of each entry of this machine's package index.
func debianIndex() (packages []map[string]string) {
	index, err := exec.Command("apt-cache", "dumpavail").Output()
	if err != nil || len(index) == 0 {
		return nil
	}

	for entry := range strings.SplitSeq(strings.TrimSpace(string(index)), "\n\n") {
		fields := map[string]string{}
		for line := range strings.Lines(entry) {
			name, value, ok := strings.Cut(line, ": ")
			if ok && !strings.HasPrefix(name, " ") {
				fields[name] = strings.TrimSpace(value)
			}
		}
		packages = append(packages, fields)
	}
	return packages
}

func itemKey(i int) string { return fmt.Sprintf("cache:item:%09d", i) }

func setItems(s *rig.Server, values []string) {
	s.Fill(func(send func(...string)) {
		for i, v := range values {
			send("SETEX", itemKey(i), "9999", v)
		}
	})
}

func compressedMemory(r *rig.Rig, on rig.Program, total int) {
	rig.Caption("Resident bytes per key with a TTL, for up to %v MB of values", total/1e6)
	rig.Header(append([]string{"Values", "Compressed"}, r.Names()...)...)
	row := func(name string, values []string) {
		perKey := func(p rig.Program) float64 {
			s := r.Start(p)
			defer s.Shutdown()
			s.Do("MEMORY", "PURGE")
			before := s.ResidentData()
			setItems(s, values)
			s.Do("MEMORY", "PURGE")
			return (s.ResidentData() - before) / float64(len(values))
		}
		bytes := 0
		for _, v := range values {
			bytes += len(v)
		}
		rig.Figures(fmt.Sprintf("%s, %s bytes", name, rig.Thousands(bytes/len(values))), rig.Each(append([]rig.Program{on}, r.Programs()...), perKey)...)
	}
	for _, n := range []int{1, 10} {
		if values := debianPackages(n, total); len(values) > 0 {
			row(fmt.Sprintf("Debian's packages as JSON, %d in each value", n), values)
		}
	}
	for _, size := range []int{200, 1000, 10_000} {
		row("JSON", generate(testvalues.JSON, size, total))
		row("HTML", generate(testvalues.HTML, size, total))
	}
	row("Source code", goSource(1000, total))
	row("Random", generate(testvalues.Random, 1000, total))
}

func compressionCosts(r *rig.Rig, on rig.Program, total, rounds int) {
	rig.Caption("CPU time of the server in µs per key, with values of 1,000 bytes and %v connections", itemClients)
	rig.Header("Work", "Off", "On", "Ratio")
	for _, set := range []struct {
		name string
		kind testvalues.Kind
	}{{"JSON", testvalues.JSON}, {"Random", testvalues.Random}} {
		values := generate(set.kind, 1000, total)
		row := func(work string, micros []float64) {
			rig.Figures(set.name+": "+work, micros[0], micros[1], micros[1]/micros[0])
		}
		dir := rig.Must(os.MkdirTemp(r.Dir, "files-"))
		servers := []*rig.Server{r.Start(r.Skein, "--dir", dir), r.Start(on)}
		for _, s := range servers {
			setItems(s, values)
		}
		for _, depth := range []int{1, 16} {
			for _, name := range []string{"GET", "SET"} {
				row(fmt.Sprintf("%s, pipeline of %d", name, depth), rig.ByTurns(rounds, servers, func(s *rig.Server) float64 { return itemMicros(s, name, depth, values) }))
			}
		}
		servers[0].Do("SAVE")
		for _, s := range servers {
			s.Shutdown()
		}
		row("loading a snapshot", rig.ByTurns(min(rounds, 3), []rig.Program{r.Skein, on}, func(p rig.Program) float64 {
			s := r.Start(p, "--dir", dir)
			defer s.Shutdown()
			s.AwaitText("\nloading:0", "INFO", "persistence")
			return s.CPUNanos() / 1000 / float64(len(values))
		}))
	}
}

const itemClients = 50

// itemMicros returns the CPU time of a GET or a SET of random keys. redis-benchmark would send only one value.
func itemMicros(s *rig.Server, name string, depth int, values []string) float64 {
	const perClient = 320
	conns := make([]net.Conn, itemClients)
	for i := range conns {
		conns[i] = rig.Must(net.DialTimeout("tcp", s.Addr(), time.Minute))
		defer conns[i].Close()
	}
	s.Do("PING") // the connections have been accepted
	before := s.CPUNanos()
	rig.Together(conns, func(_ int, conn net.Conn) {
		var out []byte
		replies := resp.NewReader(conn)
		for range perClient / depth {
			out = out[:0]
			for range depth {
				if i := rand.IntN(len(values)); name == "GET" {
					out = resp.AppendCommandStrings(out, name, itemKey(i))
				} else {
					out = resp.AppendCommandStrings(out, name, itemKey(i), values[i], "EX", "9999")
				}
			}
			rig.Must(conn.Write(out))
			for range depth {
				rig.Check(rig.Must(replies.Next()).Err())
			}
		}
	})
	return (s.CPUNanos() - before) / 1000 / (itemClients * perClient)
}

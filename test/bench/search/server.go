package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

type server struct{ *rig.Server }

func (s server) cpu() float64 { return s.CPUNanos() / 1e9 }

// strings runs a command, and returns the elements of its reply as text.
func (s server) strings(args ...any) (reply []string) {
	for _, e := range s.Do(words(args)...).Elems {
		reply = append(reply, cmp.Or(e.Text(), fmt.Sprint(e.Int)))
	}
	return reply
}

func words(args []any) (all []string) {
	for _, a := range args {
		all = append(all, fmt.Sprint(a))
	}
	return all
}

func (s server) defineIndex(fields string) { s.Do(strings.Fields("FT.CREATE idx SCHEMA " + fields)...) }

func (s server) createIndex(fields string) {
	s.defineIndex(fields)
	s.awaitIndex(0)
}

func (s server) awaitIndex(docs int) {
	rig.Await("the index is complete", func() bool {
		time.Sleep(40 * time.Millisecond) // asking counts as the server's CPU time
		info := s.strings("FT.INFO", "idx")
		return info[slices.Index(info, "indexing")+1] == "0" && info[slices.Index(info, "num_docs")+1] == fmt.Sprint(docs)
	})
}

// load sends n commands in pipelines.
func (s server) load(n int, command func(i int) []any) {
	s.Fill(func(send func(...string)) {
		for i := range n {
			send(words(command(i))...)
		}
	})
}

// measureWrites measures what an index adds to HSET of a new key, and to a start from a snapshot.
func measureWrites(b bench) {
	entries := b.readEntries()
	_, vectors := b.readImages("train", min(b.vectors, 5000))
	rig.Caption("Skein's CPU time for a pipelined `HSET` of a new key, and for a start that rebuilds the index, in single runs:")
	rig.Header("Keys", "HSET, µs", "Indexed", "Start, seconds", "Indexed")
	for _, w := range []struct {
		name, fields string
		n            int
		command      func(i int) []any
	}{
		{"with TAG and NUMERIC", "t TAG n NUMERIC", b.documents, func(i int) []any { return []any{"HSET", i, "t", i % 1000, "n", i * 7919 % 100_000} }},
		{"with TEXT", "body TEXT", len(entries), func(i int) []any { return []any{"HSET", i, "body", entries[i]} }},
		{"with HNSW", vectorField(b.metric), len(vectors), func(i int) []any { return []any{"HSET", i, "v", vectors[i]} }},
	} {
		measure := func(indexed bool) (writeMicros, startSeconds float64) {
			dir := rig.Must(os.MkdirTemp(b.Dir, "files-"))
			s := server{b.Start(b.Skein, "--dir", dir)}
			if indexed {
				s.createIndex(w.fields)
			}
			writing := seconds(s.cpu, func() { s.load(w.n, w.command) })
			s.Do("SAVE")
			s.Kill()
			s = server{b.Start(b.Skein, "--dir", dir)}
			defer s.Kill()
			if indexed {
				s.awaitIndex(w.n)
			}
			return writing * 1e6 / float64(w.n), s.cpu()
		}
		write, start := measure(false)
		indexedWrite, indexedStart := measure(true)
		rig.Figures(rig.Thousands(w.n)+" "+w.name, write, indexedWrite, start, indexedStart)
	}
}

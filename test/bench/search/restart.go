package main

import (
	"os"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/test/bench/rig"
)

// measureRestart compares the time until a restarted server answers a vector query correctly with the time that it takes to load its keys.
func measureRestart(b bench) {
	rawDocs, docs := b.readImages("train", b.vectors)
	rawAsks, asks := b.readImages("t10k", 1)
	truth := trueNeighbours(rawDocs, rawAsks[0], b.metric)
	// The effort matters only for the vectors that are already linked.
	query := words([]any{"FT.SEARCH", "idx", knn(200), "NOCONTENT", "SORTBY", "__v_score", "PARAMS", 2, "v", asks[0], "DIALECT", 2})

	dir := rig.Must(os.MkdirTemp(b.Dir, "files-"))
	s := server{b.Start(b.Skein, "--dir", dir)}
	s.load(b.vectors, func(i int) []any { return []any{"HSET", i, "v", docs[i]} })
	s.defineIndex(vectorField(b.metric)) // a snapshot has only the definition, so there is no need to wait
	s.Do("SAVE")
	s.Kill()

	var loaded, answered []float64
	for range b.rounds {
		began := time.Now()
		s := b.Start(b.Skein, "--dir", dir)
		loaded = append(loaded, time.Since(began).Seconds())
		rig.Await("the query finds the ten nearest images", func() bool {
			reply, err := s.Try(query...)
			return err == nil && slices.EqualFunc(reply.Elems[1:], truth, func(found resp.Reply, key string) bool { return found.Text() == key })
		})
		answered = append(answered, time.Since(began).Seconds())
		s.Kill()
	}
	load, answer := rig.Median(loaded), rig.Median(answered)
	rig.Caption("After a restart with %v images in an HNSW index, Skein serves its keys after %.2f seconds, and finds the ten true neighbours after %.2f seconds. "+
		"That is %.1f times the load time.", b.vectors, load, answer, answer/load)
}

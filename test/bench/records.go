package main

import (
	"math/rand/v2"

	"github.com/skeindb/skein/test/bench/rig"
)

// recordShape is a kind of hash. Each has each of its possible fields with the given probability.
type recordShape struct {
	fields      int
	probability float64
}

func fieldName(i int) string { return "field_name_" + itoa(i) }

func (shape recordShape) fill(s *rig.Server, keys int) {
	random := rand.New(rand.NewPCG(1, 2))
	s.Do("FLUSHALL", "SYNC")
	s.Fill(func(send func(...string)) {
		for key := range keys {
			args := []string{"HSET", "record:" + itoa(key), "id", itoa(key)}
			for i := range shape.fields {
				if random.Float64() < shape.probability {
					args = append(args, fieldName(i), itoa(random.IntN(1000)))
				}
			}
			send(args...)
		}
	})
}

// records measures the work that shared field names make more costly.
func records(r *rig.Rig) {
	keys := r.Flags.Int("keys", 20_000, "hashes in each server")
	rounds := r.Flags.Int("rounds", 9, "rounds, of which the one with the median ratio is shown")
	r.Parse("--keys=500", "--rounds=1")

	// eachKey sends a command with some random fields as often as there are keys.
	eachKey := func(name string, fields int, rest ...string) func(*rig.Server, recordShape) {
		return func(s *rig.Server, shape recordShape) {
			random := rand.New(rand.NewPCG(3, 4))
			s.Fill(func(send func(...string)) {
				for range *keys {
					args := []string{name, "record:" + itoa(random.IntN(*keys))}
					for range fields {
						args = append(args, fieldName(random.IntN(shape.fields)))
					}
					send(append(args, rest...)...)
				}
			})
		}
	}
	save := func(s *rig.Server, _ recordShape) { s.Do("SAVE") }
	narrow, wide, sparse := recordShape{10, 1}, recordShape{100, 1}, recordShape{40, 0.25}

	var servers []*rig.Server
	for _, p := range r.Programs() {
		servers = append(servers, r.Start(p))
	}
	rig.Caption("%v hashes of small numbers. Sparse ones have a random quarter of 40 fields. Each row shows the round with the median ratio, of %v.", *keys, *rounds)
	r.Comparison("µs per hash")
	for _, row := range []struct {
		name  string
		shape recordShape
		work  func(*rig.Server, recordShape)
	}{
		{"HINCRBY, sparse", sparse, eachKey("HINCRBY", 1, "1")},
		{"HMGET, 10 of 100 fields", wide, eachKey("HMGET", 10)},
		{"SAVE, 10 fields", narrow, save},
		{"SAVE, 100 fields", wide, save},
		{"SAVE, sparse", sparse, save},
	} {
		var micros [][]float64
		for range *rounds {
			micros = append(micros, rig.Each(servers, func(s *rig.Server) float64 {
				row.shape.fill(s, *keys)
				before := s.CPUNanos()
				row.work(s, row.shape)
				return (s.CPUNanos() - before) / float64(*keys) / 1000
			}))
		}
		rig.Lower(row.name, rig.MedianRound(micros))
	}
}

package main

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/test/bench/rig"
)

// dataSets are the rows of the memory benchmark.
var dataSets = []struct {
	name                 string
	perKey               int     // elements
	aimUsed, aimResident float64 // for the ratios to the best peer
	// In command, I is the number of the element, K that of its key, and V8, V64 and V1000 are values.
	command string
}{
	{"string of 8 bytes", 1, 1, 1, "SET key:I V8"},
	{"string of 64 bytes", 1, 0.80, 0.85, "SET key:I V64"},
	{"string of 1000 bytes", 1, 1, 1, "SET key:I V1000"},
	{"string of 8 bytes, expires", 1, 1, 1, "SET key:I V8 EX 100000"},
	{"string of 64 bytes, expires", 1, 1, 1, "SET key:I V64 EX 100000"},
	{"string of 1000 bytes, expires", 1, 1, 1, "SET key:I V1000 EX 100000"},
	{"hash, 10 fields", 10, 1, 1, "HSET key:K field:I V8"},
	{"hash, 100,000 fields", 100000, 1, 1, "HSET key:K field:I V8"},
	{"set, 100 integers", 100, 1, 1, "SADD key:K I"},
	{"set, 10 members", 10, 1, 1, "SADD key:K member:I"},
	{"set, 100,000 members", 100000, 0.75, 0.75, "SADD key:K member:I"},
	{"sorted set, 10 members", 10, 1, 1, "ZADD key:K I member:I"},
	{"sorted set, 100,000 members", 100000, 1, 1, "ZADD key:K I member:I"},
	{"list, 10 elements", 10, 1, 1, "RPUSH key:K V64"},
	{"list, 100,000 elements", 100000, 0.95, 0.95, "RPUSH key:K V64"},
	{"stream, 10,000 entries", 10000, 1, 1, "XADD key:K * field V8"},
}

// memory measures by how much used_memory and the resident memory of a new server grow.
func memory(r *rig.Rig) {
	count := r.Flags.Int("count", 1_000_000, "keys, or elements in all of a row's collections")
	rows := r.Flags.String("rows", ".", "a regular expression for the rows, such as '^(string|set)'")
	r.TableFlags("")
	r.Parse()
	wanted := rig.Must(regexp.Compile(*rows))
	fmt.Printf("%d elements in each row\n", *count)

	var t rig.Table
	t.Header(slices.Concat([]string{"bytes: used, resident"}, r.Names(), []string{"ratios to the best", "aims"})...)
	for _, d := range dataSets {
		if !wanted.MatchString(d.name) {
			continue
		}
		cells := []string{d.name}
		var used, resident []float64
		for _, p := range r.Programs() {
			s := r.Start(p)
			s.Do("MEMORY", "PURGE") // what was freed goes back to the system
			u, rss := s.Info("used_memory"), s.Resident()
			s.Fill(func(send func(...string)) {
				for i := range *count {
					send(elementCommand(d.command, i, i/d.perKey)...)
				}
			})
			s.Do("MEMORY", "PURGE")
			u, rss = (s.Info("used_memory")-u)/float64(*count), (s.Resident()-rss)/float64(*count)
			s.Kill()
			used, resident = append(used, u), append(resident, rss)
			cells = append(cells, fmt.Sprintf("%.1f, %.1f", u, rss))
		}
		t.Row(append(cells, rig.Ratio(rig.ToLeast(used), d.aimUsed)+", "+rig.Ratio(rig.ToLeast(resident), d.aimResident),
			fmt.Sprintf("%.2f, %.2f", d.aimUsed, d.aimResident))...)
	}
	r.Save("bench-memory", &t)
}

func elementCommand(command string, element, key int) []string {
	words := strings.Fields(command)
	for i, w := range words {
		switch stem := w[:len(w)-1]; {
		case w[0] == 'V':
			words[i] = text(rig.Must(strconv.Atoi(w[1:])))
		case w == "I" || strings.HasSuffix(w, ":I"):
			words[i] = stem + itoa(element)
		case strings.HasSuffix(w, ":K"):
			words[i] = stem + itoa(key)
		}
	}
	return words
}

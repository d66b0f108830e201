package main

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// idle measures what compress-idle-after saves and costs, on the package index of Debian.
func idle(r *rig.Rig) {
	most := r.Flags.Int("keys", math.MaxInt, "the most packages to use")
	rounds := r.Flags.Int("rounds", 9, "rounds of the CPU times, of which the median is taken")
	r.Parse("--keys=3000", "--rounds=1")
	r.PinSelf()

	packages := debianIndex()
	packages = packages[:min(len(packages), *most)]
	if len(packages) == 0 {
		rig.Caption("Not measured: apt-cache dumpavail lists no packages")
		return
	}
	on := r.Skein.With("--compress-idle-after", "1")
	idleMemory(r, on, packages)
	idleCosts(r, on, packages, *rounds)
}

func setPackageHashes(s *rig.Server, packages []map[string]string) {
	s.Fill(func(send func(...string)) {
		for i, fields := range packages {
			hset := []string{"HSET", itemKey(i)}
			for _, name := range slices.Sorted(maps.Keys(fields)) {
				hset = append(hset, name, fields[name])
			}
			send(hset...)
		}
	})
}

// setPackageDocuments writes strings to a server without JSON.
func setPackageDocuments(s *rig.Server, packages []map[string]string) {
	hasJSON := !s.Do("COMMAND", "INFO", "JSON.SET").Elems[0].Null
	s.Fill(func(send func(...string)) {
		for i, fields := range packages {
			if text := string(rig.Must(json.Marshal(fields))); hasJSON {
				send("JSON.SET", itemKey(i), "$", text)
			} else {
				send("SET", itemKey(i), text)
			}
		}
	})
}

// awaitRest waits until the server's memory has stopped falling.
func awaitRest(s *rig.Server) {
	for before := math.Inf(1); s.Info("used_memory") < before*0.995; {
		before = s.Info("used_memory")
		time.Sleep(3 * time.Second)
	}
}

func idleMemory(r *rig.Rig, on rig.Program, packages []map[string]string) {
	rig.Caption("Resident bytes per key, for %s packages that are all idle", rig.Thousands(len(packages)))
	rig.Header(append([]string{"Values", "Compressed"}, r.Names()...)...)
	row := func(name string, set func(*rig.Server, []map[string]string)) {
		rig.Figures(name, rig.Each(append([]rig.Program{on}, r.Programs()...), func(p rig.Program) float64 {
			s := r.Start(p)
			defer s.Shutdown()
			s.Do("MEMORY", "PURGE")
			before := s.ResidentData()
			set(s, packages)
			awaitRest(s)
			s.Do("MEMORY", "PURGE")
			return (s.ResidentData() - before) / float64(len(packages))
		})...)
	}
	row("Hashes", setPackageHashes)
	row("JSON", setPackageDocuments)
}

func idleCosts(r *rig.Rig, on rig.Program, packages []map[string]string, rounds int) {
	rig.Caption("CPU time of the server in µs per pipelined command on the hashes")
	rig.Header("Command", "Off", "On", "Difference")
	servers := []*rig.Server{r.Start(r.Skein), r.Start(on)}
	for _, s := range servers {
		defer s.Shutdown()
		setPackageHashes(s, packages)
		awaitRest(s)
	}

	// A client with NO-TOUCH expands no key, so each round finds them idle.
	row := func(name, noTouch string, count int, key func(i int) string, command ...string) {
		micros := rig.ByTurns(rounds, servers, func(s *rig.Server) float64 {
			before := s.CPUNanos()
			s.Fill(func(send func(...string)) {
				send("CLIENT", "NO-TOUCH", noTouch)
				for i := range count {
					send(slices.Insert(slices.Clone(command), 1, key(i))...)
				}
			})
			return (s.CPUNanos() - before) / 1000 / float64(count)
		})
		rig.Figures(command[0]+", "+name, micros[0], micros[1], micros[1]-micros[0])
	}
	commands := [][]string{{"HGET", "Version"}, {"HGETALL"}, {"HINCRBY", "Size", "1"}}
	for _, command := range commands {
		row("idle keys", "ON", len(packages), itemKey, command...)
	}
	for _, command := range commands {
		row("a hot key", "OFF", 5*len(packages), func(int) string { return itemKey(0) }, command...)
	}
}

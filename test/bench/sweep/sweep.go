// Package sweep measures the CPU time of all ordinary commands beside the peers, at a small and a large size.
// It fails if a command in Skein's table has no row in rows.txt.
package sweep

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"net"
	"regexp"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/test/bench/rig"
)

// pipeline is how many repetitions of a row are sent at once.
const pipeline = 50

// result is the microseconds of a row on each server. They are infinite for a peer that lacks a command.
type result struct {
	row   string
	costs []float64
}

func (r result) ratio() float64 { return r.costs[0] / slices.Min(r.costs[1:]) }

// Run runs the benchmark.
func Run(r *rig.Rig) {
	only := r.Flags.String("rows", "", "a regular expression for the rows")
	worst := r.Flags.Int("worst", 10, "how many rows to print for each size")
	rounds := r.Flags.Int("rounds", 3, "rounds, of which that with the median ratio counts")
	each := r.Flags.Duration("time", 4*time.Millisecond, "the least CPU time of one measurement")
	r.Parse("--rounds=1", "--time=1us")
	r.NeedPeer()
	s, pick := parse(rowsFile), rig.Must(regexp.Compile(*only))
	r.PinSelf()
	for _, size := range []int{10, 1000} {
		servers := s.start(r, size)
		var results []result
		for _, row := range s.rows {
			if !pick.MatchString(row) {
				continue
			}
			if m := measure(servers, row, size, *rounds, *each); m.ratio() > 0 {
				results = append(results, m)
			} else {
				rig.Progress("no peer runs %s", row)
			}
		}
		report(r, size, results, *worst)
		for _, server := range servers {
			server.Kill()
		}
	}
}

// start returns Skein and the peers with their data.
func (s script) start(r *rig.Rig, size int) (servers []*rig.Server) {
	for i, p := range r.Programs() {
		servers = append(servers, r.Start(p))
		for _, line := range s.prepare {
			for _, args := range expand(line, size, "") {
				if _, err := servers[i].Try(args...); i == 0 { // a peer may lack a type
					rig.Check(err)
				}
			}
		}
	}
	if names := s.missing(servers[0].Do("COMMAND")); names != nil {
		rig.Check(fmt.Errorf("rows.txt has no row for %v", names))
	}
	return servers
}

func measure(servers []*rig.Server, row string, size, rounds int, least time.Duration) result {
	all := make([][]float64, rounds)
	for round := range all {
		for i, s := range servers {
			micros, err := cost(s, expand(row, size, s.Do("DUMP", "list").Text()), least)
			if err != nil && i == 0 {
				rig.Check(fmt.Errorf("%s: %w", row, err))
			}
			all[round] = append(all[round], micros)
		}
	}
	return result{row, rig.MedianRound(all)}
}

// cost returns the server's microseconds for one run of some commands, or infinity and an error reply.
func cost(s *rig.Server, commands [][]string, least time.Duration) (float64, error) {
	conn := rig.Must(net.Dial("tcp", s.Addr()))
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	in := resp.NewReader(conn)
	var request []byte
	var refused error
	for _, args := range commands {
		refused = cmp.Or(refused, rig.Must(in.Do(conn, args...)).Err())
		request = resp.AppendCommandStrings(request, args...)
	}
	if refused != nil {
		return math.Inf(1), refused
	}
	request = bytes.Repeat(request, pipeline)
	for runs, before := pipeline, s.CPUNanos(); ; runs += pipeline {
		rig.Must(conn.Write(request))
		for range pipeline * len(commands) {
			rig.Check(rig.Must(in.Next()).Err())
		}
		if s.CPUNanos()-before >= float64(least) {
			time.Sleep(time.Millisecond) // the kernel adds a thread's time when it stops running
			return (s.CPUNanos() - before) / float64(runs) / 1000, nil
		}
	}
}

func report(r *rig.Rig, size int, results []result, worst int) {
	slices.SortFunc(results, func(a, b result) int { return cmp.Compare(b.ratio(), a.ratio()) })
	logs := 0.0
	for _, m := range results {
		logs += math.Log(m.ratio())
	}
	rig.Caption("With %v keys, collections of as many elements, and strings of %v bytes, the geometric mean of %v ratios is %.2f. The worst rows:",
		size, 10*size, len(results), math.Exp(logs/float64(len(results))))
	r.Comparison("µs at size " + rig.Thousands(size))
	for _, m := range results[:min(worst, len(results))] {
		cells := rig.Numbers(m.costs...)
		for i, micros := range m.costs {
			if math.IsInf(micros, 1) {
				cells[i] = "unsupported"
			}
		}
		rig.Row(slices.Concat([]string{"`" + m.row + "`"}, cells, []string{fmt.Sprintf("%.2f", m.ratio())})...)
	}
}

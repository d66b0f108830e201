// Package growth shows how the time that commands take grows with the job: for
// each family of commands the CPU seconds of a server at N, 10 N and 100 N, beside
// those of a peer that was started alike. Where the growth is more than 1.5 times the
// peer's, there is a mark. The newer types are measured without a peer (newer.go).
package growth

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/test/bench/rig"

	"golang.org/x/sys/unix"
)

// Run runs the benchmark, beside Valkey or else the last peer. It fails if there are marks.
func Run(r *rig.Rig) {
	only := r.Flags.String("only", "", "a regular expression for the families")
	rounds := r.Flags.Int("rounds", 3, "rounds, of which the least time counts; four times as many before a mark")
	allowed := r.Flags.Float64("allowed", 1.5, "growth, relative to the peer's, above which there is a mark")
	r.Parse()
	r.NeedPeer()
	if *rounds < 1 {
		rig.Check(errors.New("--rounds must be at least 1"))
	}
	var at [2][2]server // Skein and the peer; standalone and in cluster mode
	peer := r.Peers[len(r.Peers)-1]
	if i := slices.IndexFunc(r.Peers, func(p rig.Program) bool { return strings.HasPrefix(p.Name, "Valkey") }); i >= 0 {
		peer = r.Peers[i]
	}
	fmt.Println("The peer is", peer.Name)
	for i, p := range []rig.Program{r.Skein, peer} {
		args := []string{"--enable-debug-command", "yes", "--maxclients", "12000"}
		alone, node := r.Start(p, append(args, "--databases", "1100")...), r.StartNode(p, args...)
		node.Do("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
		node.AwaitText("cluster_state:ok", "CLUSTER", "INFO")
		at[i] = [2]server{{alone.Addr(), alone.PID}, {node.Addr(), node.PID}}
	}
	r.PinSelf()
	pick := rig.Must(regexp.Compile(*only))
	if marks := rig.Must(compare(at, pick, *rounds, *allowed)) + rig.Must(compareNewer(at[0][0], pick, *rounds)); marks > 0 {
		rig.Check(fmt.Errorf("%d families grow faster than allowed", marks))
	}
}

// server is a process that is measured.
type server struct {
	addr string
	pid  int
}

// cpu returns what the process has used. Source: clock_getcpuclockid(3).
func (s server) cpu() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^s.pid<<3|2), &t); err != nil {
		panic(fmt.Sprintf("growth: process %d: %v", s.pid, err))
	}
	return time.Duration(t.Nano())
}

// settled returns cpu when the process has nothing more to do, but at most a few seconds
// later: memory is freed in the background.
func (s server) settled() time.Duration {
	const step, idle = 5 * time.Millisecond, 300 * time.Microsecond
	before := s.cpu()
	for quiet, n := 0, 0; quiet < 3 && n < 600; n++ {
		time.Sleep(step)
		now := s.cpu()
		if quiet++; now-before > idle {
			quiet = 0
		}
		before = now
	}
	return before
}

// noise is by how much a time may be wrong: what a server does besides may fall into it.
const noise = time.Millisecond / 2

// times are those at N, 10 N and 100 N.
type times [3]time.Duration

// beyond is by how much more t grows than the peer's at least, if both have noise.
func (t times) beyond(peer times) (worst float64) {
	for i := range 2 {
		own := float64(t[i+1]-noise) / float64(t[i]+noise)
		theirs := max(1, float64(peer[i+1]+noise)/float64(max(peer[i]-noise, noise)))
		worst = max(worst, own/theirs)
	}
	return worst
}

// leastTimes returns the least times of some jobs at the sizes n, 10 n and 100 n. A shared machine can run at half
// its speed for several rounds, so a result that would be marked is decided by four times as many.
func leastTimes(rounds, n int, measure func(n int) ([]time.Duration, error), marked func([]times) bool) (least []times, err error) {
	for round := range 4 * rounds {
		if round == rounds {
			if !marked(least) {
				break
			}
			fmt.Printf("The next result was over the limit after %d rounds, and is that of %d.\n", rounds, 4*rounds)
		}
		for step, size := range []int{n, 10 * n, 100 * n} {
			took, err := measure(size)
			if err != nil {
				return least, fmt.Errorf("of size %d: %w", size, err)
			}
			if least == nil {
				least = make([]times, len(took))
			}
			for job, d := range took {
				if round == 0 || d < least[job][step] {
					least[job][step] = d
				}
			}
		}
	}
	return least, nil
}

var errPeer = errors.New("the peer failed")

// measureBoth returns the times of Skein and of the peer.
func measureBoth(at [2][2]server, f *family, n int) ([]time.Duration, error) {
	mode := 0
	if f.cluster {
		mode = 1
	}
	own, err := measure(at[0][mode], f, n)
	if err != nil {
		return nil, err
	}
	peer, err := measure(at[1][mode], f, n)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errPeer, err)
	}
	return []time.Duration{own, peer}, nil
}

func compare(at [2][2]server, pick *regexp.Regexp, rounds int, allowed float64) (marks int, err error) {
	fmt.Printf("%-46s %8s  %27s  %27s  %6s\n", "ms of CPU at N, 10 N, 100 N", "N", "skein", "peer", "growth")
	for _, f := range families {
		if !pick.MatchString(f.name) {
			continue
		}
		t, err := leastTimes(rounds, f.n, func(n int) ([]time.Duration, error) { return measureBoth(at, &f, n) },
			func(t []times) bool { return t[0].beyond(t[1]) > allowed })
		if errors.Is(err, errPeer) && t == nil { // it lacks the command
			fmt.Printf("%-46s %8d  %v\n", f.name, f.n, err)
			continue
		} else if err != nil {
			return marks, fmt.Errorf("%s %w", f.name, err)
		}
		worst, mark := t[0].beyond(t[1]), ""
		if worst > allowed {
			mark = " <--"
			marks++
		}
		fmt.Printf("%-46s %8d  %27s  %27s  %6.2f%s\n", f.name, f.n, t[0], t[1], worst, mark)
	}
	return marks, nil
}

func (t times) String() string {
	return fmt.Sprintf("%8.1f %8.1f %9.1f", ms(t[0]), ms(t[1]), ms(t[2]))
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// measure prepares an empty server and returns what the family's job costs it.
func measure(s server, f *family, n int) (took time.Duration, err error) {
	defer func() {
		if r := recover(); r != nil {
			e, ok := r.(refused)
			if !ok {
				panic(r)
			}
			err = e
		}
	}()
	c := dial(s.addr)
	defer c.close()
	if f.after != nil {
		defer f.after(c)
	}
	c.do("FLUSHALL")
	if f.prepare != nil {
		f.prepare(c, n)
	}
	began := s.settled()
	f.run(c, n)
	return s.settled() - began, nil
}

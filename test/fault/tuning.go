package fault

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/testkit/testsettings"
)

// Tuning is a CONFIG SET of directives that must not change any data. Unlike a step it excuses nothing, and does not
// wait for the operator.
type Tuning struct {
	At    time.Duration // since the cluster was formed
	Node  string
	Pairs []string // names and values in turn
}

// tune gives each node its own settings, changes them while the steps run, and adds the workload that notices
// damaged values. It has its own random numbers, so the faults of a seed are the same with it and without.
func (s *Schedule) tune(nodes []string) {
	rnd := rand.New(rand.NewPCG(s.Seed, 3))
	end := time.Second
	if len(s.Steps) > 0 {
		end = max(end, s.Steps[len(s.Steps)-1].At)
	}

	// The generator chooses the durability itself, and the nodes have no sockets for io_uring. Its steps slow the disks.
	omitted := []string{"io-uring", "debug-disk-delay"}
	if slices.ContainsFunc(s.Config, func(c Setting) bool { return c.Name == "masteruser" }) {
		omitted = append(omitted, "dual-channel-replication-enabled") // as in Valkey it needs SYNC, which that user lacks
	}

	var drawn []Setting
	for _, n := range nodes {
		for _, c := range testsettings.Draw(rnd, testsettings.Durability).Without(omitted...) {
			drawn = append(drawn, Setting{n, c.Name, c.Value})
		}
		for range 3 {
			at := time.Duration(rnd.Int64N(end.Milliseconds())) * time.Millisecond
			if change := testsettings.DrawChange(rnd, testsettings.Durability).Without(omitted...); len(change) > 0 {
				s.Tunings = append(s.Tunings, Tuning{at, n, change.Pairs()})
			}
		}
	}
	slices.SortStableFunc(s.Tunings, func(a, b Tuning) int { return cmp.Compare(a.At, b.At) })

	s.Config = append(drawn, s.Config...) // the later line wins
	s.Clients = append(s.Clients, "records")
}

// applyTunings changes the configuration files, and the nodes that are running. A fault may keep a node from answering.
func (r *run) applyTunings() {
	for _, t := range r.Tunings {
		time.Sleep(t.At - r.now())
		for _, n := range r.selected(t.Node) {
			r.note(n.name, "is tuned: %s", strings.Join(t.Pairs, " "))
			for pair := range slices.Chunk(t.Pairs, 2) {
				n.edit(pair[0], pair[1:])
			}
			if n.running() {
				go r.sendTuning(n, t)
			}
		}
	}
}

func (r *run) sendTuning(n *node, t Tuning) {
	conn, err := r.connect(n)
	if err != nil {
		return
	}
	defer conn.Close()

	replies, _ := conn.exchange(clientTimeout, append([]string{"CONFIG", "SET"}, t.Pairs...))
	if problem := firstError(replies); strings.HasPrefix(problem, "ERR") {
		r.fail(checkProcess, "%s refuses %s: %s", n, t, problem)
	}
}

func (t Tuning) String() string {
	return fmt.Sprintf("tune %v %s %s", t.At, t.Node, strings.Join(t.Pairs, " "))
}

// parseTuning reads the arguments of a line "tune TIME NODES NAME VALUE ...".
func parseTuning(args []string) (Tuning, error) {
	if len(args) < 4 || len(args)%2 != 0 {
		return Tuning{}, errors.New("want a time, nodes, and pairs of a name and a value")
	}
	at, err := time.ParseDuration(args[0])
	return Tuning{at, args[1], args[2:]}, err
}

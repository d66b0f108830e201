package fault

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Schedule is everything that decides a run.
type Schedule struct {
	Seed      uint64     // for latencies, clients' choices, node IDs and what a power loss keeps
	Shards    [][]string // node names, the primary first
	Witnesses []string   // names of nodes with cluster-witness
	Voters    bool       // the cluster is formed with CLUSTER VOTERS AUTO
	Config    []Setting  // lines of the nodes' configuration files
	Clients   []string   // names of workloads
	Databases []int      // that clients use; none means database 0
	// NoExcuses allows no loss of a safe write, no gap and no help from the operator, and limits each
	// outage (watchOutages).
	NoExcuses bool
	// Faulty names the machine that all faults hit, if its shard has one replica (onereplica.go).
	Faulty string
	// NoFaults says that the steps only add load, which may do nothing but delay clients (overload.go).
	NoFaults bool
	// RecoverWithin bounds the time from the end of the faults until all slots are served.
	// 0 means five node timeouts plus ten seconds.
	RecoverWithin time.Duration
	Steps         []Step   // ordered by time
	Tunings       []Tuning // likewise
	// Crossing, if set, takes the place of the clients and the steps.
	Crossing Crossing
}

// Setting is a configuration line for some nodes.
type Setting struct {
	Nodes string // "all", or names separated by commas
	Name  string
	Value string
}

// Step is a fault or an operator action.
type Step struct {
	At   time.Duration // since the cluster was formed
	Verb string        // a key of verbs
	Args []string
}

func (s Step) String() string { return strings.Join(append([]string{s.Verb}, s.Args...), " ") }

// check returns an error if the step is unknown or lacks arguments.
func (s Step) check() error {
	switch v, ok := verbs[s.Verb]; {
	case !ok:
		return fmt.Errorf("unknown step %s", s.Verb)
	case len(s.Args) < v.required():
		return fmt.Errorf("want %s %s", s.Verb, v.usage)
	case s.Verb == "move" && len(s.Args) > 2 && !slices.Contains([]moveKind{byKeys, byImport}, moveKind(s.Args[2])):
		return fmt.Errorf("want %s %s", s.Verb, v.usage)
	case s.Verb != "on":
		return nil
	case !slices.Contains(points, s.Args[0]):
		return fmt.Errorf("unknown point %s, want one of %s", s.Args[0], strings.Join(points, ", "))
	}
	if _, err := time.ParseDuration(s.Args[1]); err != nil {
		return err
	}
	return Step{Verb: s.Args[2], Args: s.Args[3:]}.check()
}

// String returns the text that Parse reads.
func (s Schedule) String() string {
	var b strings.Builder
	fmt.Fprintln(&b, "seed", s.Seed)
	for _, shard := range s.Shards {
		fmt.Fprintln(&b, "shard", strings.Join(shard, " "))
	}
	if len(s.Witnesses) > 0 {
		fmt.Fprintln(&b, "witness", strings.Join(s.Witnesses, " "))
	}
	if s.Voters {
		fmt.Fprintln(&b, "voters auto")
	}
	if s.NoExcuses {
		fmt.Fprintln(&b, "no-excuses")
	}
	if s.NoFaults {
		fmt.Fprintln(&b, "no-faults")
	}
	if s.Faulty != "" {
		fmt.Fprintln(&b, "faulty", s.Faulty)
	}
	for _, c := range s.Config {
		fmt.Fprintln(&b, "config", c.Nodes, c.Name, c.Value)
	}
	if len(s.Clients) > 0 {
		fmt.Fprintln(&b, "clients", strings.Join(s.Clients, " "))
	}
	if len(s.Databases) > 0 {
		fmt.Fprintln(&b, "databases", strings.Trim(fmt.Sprint(s.Databases), "[]"))
	}
	if s.RecoverWithin != 0 {
		fmt.Fprintln(&b, "recover-within", s.RecoverWithin)
	}
	if s.Crossing != nil {
		fmt.Fprintln(&b, "crossing", strings.Join(s.Crossing, " "))
	}
	for _, step := range s.Steps {
		fmt.Fprintln(&b, "at", step.At, step)
	}
	for _, t := range s.Tunings {
		fmt.Fprintln(&b, t)
	}
	return b.String()
}

// Parse reads a schedule. Empty lines and lines that start with # are ignored.
func Parse(text string) (Schedule, error) {
	var s Schedule
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		if len(words) == 0 || words[0][0] == '#' {
			continue
		}
		if err := s.parseLine(words[0], words[1:]); err != nil {
			return s, fmt.Errorf("line %d, %q: %w", i+1, line, err)
		}
	}
	if len(s.Shards) == 0 || len(s.Shards) > groupCount {
		return s, fmt.Errorf("%d shards, want 1 to %d", len(s.Shards), groupCount)
	}
	return s, nil
}

func (s *Schedule) parseLine(keyword string, args []string) (err error) {
	switch {
	case keyword == "seed" && len(args) == 1:
		s.Seed, err = strconv.ParseUint(args[0], 10, 64)
	case keyword == "shard" && len(args) > 0:
		s.Shards = append(s.Shards, args)
	case keyword == "witness":
		s.Witnesses = args
	case keyword == "voters" && slices.Equal(args, []string{"auto"}):
		s.Voters = true
	case keyword == "no-excuses" && len(args) == 0:
		s.NoExcuses = true
	case keyword == "no-faults" && len(args) == 0:
		s.NoFaults = true
	case keyword == "faulty" && len(args) == 1:
		s.Faulty = args[0]
	case keyword == "config" && len(args) > 2:
		s.Config = append(s.Config, Setting{args[0], args[1], strings.Join(args[2:], " ")})
	case keyword == "crossing" && len(args) > 3:
		s.Crossing = args
	case keyword == "clients":
		for _, name := range args {
			if workloads[name] == nil {
				return fmt.Errorf("unknown workload %s", name)
			}
		}
		s.Clients = args
	case keyword == "databases":
		for _, arg := range args {
			db, err := strconv.Atoi(arg)
			if err != nil {
				return err
			}
			s.Databases = append(s.Databases, db)
		}
	case keyword == "recover-within" && len(args) == 1:
		s.RecoverWithin, err = time.ParseDuration(args[0])
	case keyword == "tune":
		var t Tuning
		t, err = parseTuning(args)
		s.Tunings = append(s.Tunings, t)
	case keyword == "at" && len(args) > 1:
		step := Step{Verb: args[1], Args: args[2:]}
		if step.At, err = time.ParseDuration(args[0]); err != nil {
			return err
		}
		if err := step.check(); err != nil {
			return err
		}
		if len(s.Steps) > 0 && step.At < s.Steps[len(s.Steps)-1].At {
			return fmt.Errorf("the step is earlier than the one before it")
		}
		s.Steps = append(s.Steps, step)
	default:
		return fmt.Errorf("want seed, shard, witness, voters, no-excuses, no-faults, faulty, config, clients, databases, recover-within, tune or at, with arguments")
	}
	return err
}

// selects reports whether a list of nodes, as in Setting.Nodes, includes a node.
func selects(list, name string) bool {
	return list == "all" || slices.Contains(strings.Split(list, ","), name)
}

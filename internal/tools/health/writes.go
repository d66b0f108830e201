package health

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/tools/client"
)

// refusal is a reason for which a primary that serves reads refuses writes.
type refusal struct {
	code   string // the first word of the error that clients get
	reason string
	advice string
}

// askWrites finds out whether a primary refuses writes, without sending one: a write would wait
// during CLIENT PAUSE, and needs rights that a monitoring user lacks.
func (s *source) askWrites(cluster map[string]string) error {
	s.refusals = nil
	if s.info["role"] != "master" || s.info["loading"] == "1" {
		return nil
	}
	host, port, _ := net.SplitHostPort(s.addr)
	cli := "skein cli -h " + host + " -p " + port
	add := func(code, reason, advice string) { s.refusals = append(s.refusals, refusal{code, reason, advice}) }

	// A server that cannot persist its data refuses PING as it refuses writes.
	v, err := s.do("PING")
	if err != nil && !client.Refused(err) {
		return err
	}
	if text, ok := strings.CutPrefix(v.Text(), "MISCONF "); ok {
		switch {
		case strings.Contains(text, "RDB snapshots"):
			add("MISCONF", "its last snapshot failed", "Fix the disk error in the log of "+s.addr+", then run: "+cli+" BGSAVE")
		case strings.Contains(text, "AOF file"):
			add("MISCONF", "it cannot write its append-only file", "Fix the disk error of "+s.addr+" ("+text+"). The node retries by itself.")
		default:
			add("MISCONF", "it cannot persist its data", s.addr+" reports: "+text)
		}
	}

	used, limit := number(s.info["used_memory"])-number(s.info["mem_not_counted_for_evict"]), number(s.info["maxmemory"])
	if limit > 0 && used > limit && s.nothingToEvict() {
		add("OOM", "it has reached maxmemory and cannot evict keys",
			fmt.Sprintf("Delete keys on %s or, if its machine has the memory, run: %s CONFIG SET maxmemory %dmb", s.addr, cli, used*3/2>>20+1))
	}

	good, counted := s.info["min_slaves_good_slaves"]
	safe := cluster["cluster_safe_writes"] == "yes"
	if safe {
		good = cluster["cluster_safe_members"]
	}
	if counted {
		want, err := s.setting("min-replicas-to-write")
		if err != nil {
			return err
		}
		if need := max(number(want), 1); number(good) < need { // INFO has the count only if the setting is at least 1
			add("NOREPLICAS", fmt.Sprintf("it needs %d replicas in sync and has %s", need, good),
				fmt.Sprintf("Start or add a replica of %s. To accept writes with fewer copies, run: %s CONFIG SET min-replicas-to-write %s", s.addr, cli, good))
		}
	}
	if safe && good == "0" {
		alone, err := s.setting("cluster-safe-alone")
		if err != nil {
			return err
		}
		if alone == "no" {
			add("NOREPLICAS", "safe writes need a replica in sync",
				"Start or add a replica of "+s.addr+". To accept writes without a second copy, run: "+cli+" CONFIG SET cluster-safe-alone yes")
		}
	}
	return nil
}

// nothingToEvict reports whether the eviction policy allows no key to be evicted.
func (s *source) nothingToEvict() bool {
	policy := s.info["maxmemory_policy"]
	if !strings.HasPrefix(policy, "volatile") {
		return policy == "noeviction"
	}
	for name, value := range s.info {
		if strings.HasPrefix(name, "db") && strings.HasPrefix(value, "keys=") && !strings.Contains(value, ",expires=0,") {
			return false
		}
	}
	return true
}

// setting returns the value of a directive, or "" if the node does not tell.
func (s *source) setting(name string) (string, error) {
	v, err := s.tell("CONFIG", "GET", name)
	if len(v.Elems) < 2 {
		return "", err
	}
	return v.Elems[1].Text(), nil
}

// number returns the value of a numeric INFO field, 0 if it is missing.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

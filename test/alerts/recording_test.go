// Package alerts tests the alert rules. Each test scrapes real nodes in a few states, and lets each scrape last
// for minutes of simulated time. promtool then evaluates the rules, as Prometheus would.
//
// Read recording_test.go, promtool_test.go, failures_test.go and planned_test.go.
package alerts

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/proc"
)

func TestMain(m *testing.M) {
	proc.QuietClients()
	code := m.Run()
	proc.RemoveBinary()
	os.Exit(code)
}

// The labels that the chart's ServiceMonitors give to targets.
const (
	nodeLabels   = `job="skein",namespace="shop",service="skein-nodes"`
	backupLabels = `job="skein-backup",namespace="shop",service="skein-backup",instance="backup"`
)

// samples are values by series, such as `redis_db_keys{db="db0"}`.
type samples map[string]string

// scrapes are the samples of all targets, by their labels. Those of a target that does not answer are nil.
type scrapes map[string]samples

// phase is a time during which all scrapes have the same result.
type phase struct {
	length  time.Duration
	scrapes scrapes
}

// recording is what Prometheus has seen of some nodes.
type recording struct {
	*testing.T
	targets map[*proc.Node]int // the metrics port of each
	phases  []phase
	groups  []string // of release-alerts.yml that apply

	// delaysLast says that clients wait throughout the phase in which they were seen to. Otherwise only its first
	// scrape shows that, because a moment's stall of this machine must not become one of minutes.
	delaysLast bool
}

func newRecording(t *testing.T) *recording {
	t.Parallel()
	if _, err := exec.LookPath("promtool"); err != nil && os.Getenv("SKEIN_NO_SKIP") != "" {
		t.Fatal(err)
	} else if err != nil {
		t.Skip("there is no promtool (Debian package prometheus)")
	}
	return &recording{T: t, targets: map[*proc.Node]int{}, groups: []string{"skein-pods"}}
}

// watch makes a target of a node that has not started yet.
func (r *recording) watch(n *proc.Node) {
	r.targets[n] = testport.Free(r)
	n.Args = append(n.Args, "--metrics-port", strconv.Itoa(r.targets[n]))
}

func (r *recording) start(args ...string) *proc.Node {
	n := proc.NewNode(r.T, proc.Skein(r.T), append(args, "--repl-diskless-sync-delay", "0")...)
	r.watch(n)
	n.Start()
	return n
}

// standalone starts a server, and records it while it is healthy.
func (r *recording) standalone(args ...string) *proc.Node {
	n := r.start(args...)
	r.record(time.Minute)
	return n
}

// pair does the same for a primary with a replica.
func (r *recording) pair() (primary, replica *proc.Node) {
	primary = r.start()
	replica = r.start("--replicaof", "127.0.0.1", strconv.Itoa(primary.Port))
	proc.WaitForSync(r.T, primary, replica)
	r.record(time.Minute)
	return primary, replica
}

// cluster does the same for shards with the given numbers of replicas.
func (r *recording) cluster(replicas []int, args ...string) *proc.Cluster {
	c := proc.FormPrepared(r.T, replicas, r.watch, args...)
	r.record(time.Minute, served(c.Nodes...))
	return c
}

// A condition returns what some scrapes lack, or "".
type condition func(scrapes) string

// shows is the condition that a series of each node has a value.
func shows(series, value string, nodes ...*proc.Node) condition {
	return func(all scrapes) string {
		for _, n := range nodes {
			if got := all[labelsOf(n)][series]; got != value {
				return fmt.Sprintf("%s of %s is %q, not %s", series, n, got, value)
			}
		}
		return ""
	}
}

// exceeds is the condition that a series of a node is above a limit.
func exceeds(series string, limit float64, n *proc.Node) condition {
	return func(all scrapes) string {
		if got, _ := strconv.ParseFloat(all[labelsOf(n)][series], 64); got <= limit {
			return fmt.Sprintf("%s of %s is %v, not above %v", series, n, got, limit)
		}
		return ""
	}
}

// served is the condition that the nodes see a working cluster. On a busy machine they may briefly not.
func served(nodes ...*proc.Node) condition {
	return func(all scrapes) string {
		return shows("redis_cluster_state", "1", nodes...)(all) + shows("redis_cluster_slots_ok", "16384", nodes...)(all)
	}
}

// record scrapes all targets until the conditions hold, and lets the result last. It returns the result.
func (r *recording) record(length time.Duration, conditions ...condition) scrapes {
	r.Helper()
	all := scrapes{}
	proc.Wait(r.T, proc.Patience, "the metrics", func() (missing string) {
		for n, port := range r.targets {
			all[labelsOf(n)] = nil
			if !n.Running() {
				continue
			}
			s, err := scrape(port)
			if err != nil {
				return err.Error()
			}
			all[labelsOf(n)] = s
		}
		for _, lacks := range conditions {
			missing += lacks(all)
		}
		if missing != "" {
			time.Sleep(100 * time.Millisecond) // a scrape is dearer than most polls
		}
		return missing
	})
	r.add(length, all)
	return all
}

func (r *recording) add(length time.Duration, all scrapes) {
	r.phases = append(r.phases, phase{length, all})
}

func labelsOf(n *proc.Node) string { return fmt.Sprintf("%s,instance=%q", nodeLabels, n.Addr()) }

func scrape(port int) (samples, error) {
	client := http.Client{Timeout: proc.Patience}
	reply, err := client.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", port))
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	return parse(string(text)), err
}

func parse(text string) samples {
	s := samples{}
	for line := range strings.Lines(text) {
		if i := strings.LastIndexByte(line, ' '); i > 0 && line[0] != '#' {
			s[line[:i]] = strings.TrimSpace(line[i:])
		}
	}
	return s
}

// edit replaces a recorded value, for a state that a test cannot bring about in seconds or without privileges.
func (r *recording) edit(s samples, series, value string) {
	r.Helper()
	if _, ok := s[series]; !ok {
		r.Fatalf("the scrape has no %s", series)
	}
	s[series] = value
}

// skein runs a command that must succeed.
func (r *recording) skein(args ...string) string {
	r.Helper()
	out, err := proc.Run(r.T, proc.ToolPatience, "", proc.Binary(r.T), args...)
	if err != nil {
		r.Fatalf("skein %v: %v\n%s", args, err, out)
	}
	return out
}

// awaitOutage waits until "skein status" exits with 2.
func (r *recording) awaitOutage(n *proc.Node) {
	r.Helper()
	proc.Wait(r.T, proc.Patience, "exit code 2 of skein status", func() string {
		out, err := proc.Run(r.T, proc.ToolPatience, "", proc.Binary(r.T), "status", n.Addr())
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 2 {
			return ""
		}
		return fmt.Sprintf("%v: %s", err, out)
	})
}

// send sends a command on a connection of its own, and does not wait for the reply.
func (r *recording) send(n *proc.Node, inline string) {
	r.Helper()
	conn, err := net.Dial("tcp", n.Addr())
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { conn.Close() })
	if _, err := io.WriteString(conn, inline+"\r\n"); err != nil {
		r.Fatal(err)
	}
}

// awaitRefusal writes until the node answers with an error that begins with code.
func (r *recording) awaitRefusal(n *proc.Node, code string) {
	r.Helper()
	proc.Wait(r.T, proc.Patience, code, func() string {
		if _, err := n.Do("SET", firstShardKey, 1); err == nil || !strings.HasPrefix(err.Error(), code) {
			return fmt.Sprint("the error is ", err)
		}
		return ""
	})
}

// firstShardKey is in slot 0.
const firstShardKey = "{06S}key"

// loadSlowly gives a primary so many keys that the next load of a node takes minutes.
func loadSlowly(primary, loader *proc.Node) {
	primary.Must("EVAL", "for i = 1, 5000 do redis.call('SET', KEYS[1] .. i, i) end return 1", 1, firstShardKey)
	loader.Must("CONFIG", "SET", "key-load-delay", 100_000, "loading-process-events-interval-bytes", 1024)
}

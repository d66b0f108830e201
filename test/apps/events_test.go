package apps

import (
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// A promise says what applications may notice of an event. Each includes those before it.
type promise int

const (
	workersGoOn promise = iota // connections break, as when one Redis restarts, and the jobs on their way may be lost
	queueKept                  // connections break, but no acknowledged write is lost
	noJobLost                  // requests wait, perhaps beyond a library's default timeout
	noError
)

// An event happens to a healthy cluster. It returns once all nodes run again.
type event struct {
	name    string
	promise promise
	short   bool // it is part of the short form
	happen  func(*layout)
}

func plannedFailover(l *layout) { l.handOver(l.Replicas(l.primary())[0]) }

func (l *layout) handOver(to *proc.Node) {
	l.t.Helper()
	to.Must("CLUSTER", "FAILOVER")
	eventually(l.t, "the planned failover", to.IsPrimary)
}

// failoverInFullSync hands over to one replica while the other loads a snapshot, which takes it about 8 s.
func failoverInFullSync(l *layout) {
	primary := l.primary()
	replicas := l.Replicas(primary)
	loading, successor := replicas[0], replicas[1]
	keys := primary.NewClient(1).DBSize(l.t.Context()).Val()

	loading.Must("CONFIG", "SET", "key-load-delay", 8_000_000/max(keys, 1))
	loading.Must("DEBUG", "CHANGE-REPL-ID")
	loading.Must("CLIENT", "KILL", "TYPE", "master")
	eventually(l.t, "the full sync", func() bool { return loading.Info("persistence")["loading"] == "1" })

	l.handOver(successor)
	eventually(l.t, "the end of the sync", func() bool {
		info := loading.Info("replication")
		return info["master_port"] == strconv.Itoa(successor.Port) && info["master_link_status"] == "up"
	})
	loading.Must("CONFIG", "SET", "key-load-delay", 0)
}

func moveDatabase(l *layout) {
	from := l.primary()
	others := slices.DeleteFunc(l.Primaries(), func(n *proc.Node) bool { return n == from })
	l.tool("move", from.Addr(), "--database", "1", "--to", others[0].Addr())
}

func restartPrimary(l *layout) {
	primary := l.primary()
	primary.Stop()
	primary.Start()
}

func crash(l *layout) { l.replacePrimary((*proc.Node).Kill).Start() }

func freeze(l *layout) { l.replacePrimary((*proc.Node).Freeze).Signal(syscall.SIGCONT) }

// replacePrimary makes the primary fail, and returns it once a replica has taken over.
func (l *layout) replacePrimary(fail func(*proc.Node)) *proc.Node {
	primary := l.primary()
	replicas := l.Replicas(primary)
	fail(primary)
	eventually(l.t, "a new primary", func() bool { return slices.ContainsFunc(replicas, (*proc.Node).IsPrimary) })
	return primary
}

func restartAll(l *layout) { outage(syscall.SIGTERM, 0, l.Nodes...) }

func primaryAndReplicaDown(l *layout) {
	primary := l.primary()
	outage(syscall.SIGKILL, time.Minute, primary, l.Replicas(primary)[0])
}

func bothReplicasDown(l *layout) { outage(syscall.SIGKILL, time.Minute, l.Replicas(l.primary())...) }

func outage(signal os.Signal, length time.Duration, nodes ...*proc.Node) {
	for _, n := range nodes {
		n.Signal(signal)
	}
	for _, n := range nodes {
		n.Exit()
	}

	time.Sleep(length)
	for _, n := range nodes {
		n.Launch()
	}
	for _, n := range nodes {
		n.WaitReady()
	}
}

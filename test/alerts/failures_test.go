package alerts

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/proc"
)

const (
	lasting = 6 * time.Minute  // longer than most rules wait, and all that page
	longest = 16 * time.Minute // longer than any rule waits
)

// A failure is something that goes wrong, with the alerts that must fire. No others may page.
type failure struct {
	name         string
	pages, warns []string
	happen       func(*recording)
}

func names(alerts ...string) []string { return alerts }

// outages are the states for which "skein status" exits with 2.
var outages = []failure{
	{"a dead shard", names("SlotsNotServed"), names("NodeDown"), func(r *recording) {
		c := r.cluster([]int{0, 0, 0})
		c.Nodes[2].Kill()
		r.awaitOutage(c.Nodes[0])
		r.record(lasting, shows("redis_cluster_state", "0", c.Nodes[0]))
	}},
	{"a dead shard without full coverage", names("SlotsNotServed"), nil, func(r *recording) {
		c := r.cluster([]int{0, 0, 0}, "--cluster-require-full-coverage", "no")
		c.Nodes[2].Kill()
		r.awaitOutage(c.Nodes[0])
		r.record(lasting, exceeds("redis_cluster_slots_fail", 0, c.Nodes[0]), shows("redis_cluster_state", "1", c.Nodes[:2]...))
	}},
	{"a slot without an owner", names("SlotsNotServed"), nil, func(r *recording) {
		n := r.cluster([]int{0}, "--cluster-require-full-coverage", "no").Nodes[0]
		n.Must("CLUSTER", "DELSLOTS", 7)
		r.awaitOutage(n)
		r.record(lasting, shows("redis_cluster_slots_assigned", "16383", n))
	}},
	{"a cluster that has lost all slots", names("SlotsNotServed"), nil, func(r *recording) {
		n := r.cluster([]int{0}).Nodes[0]
		n.Must("CLUSTER", "RESET", "HARD")
		r.awaitOutage(n)
		r.record(lasting, shows("redis_cluster_slots_assigned", "0", n))
	}},
	{"one of two clusters in a job has lost all slots", names("SlotsNotServed"), nil, func(r *recording) {
		r.cluster([]int{0})
		n := r.cluster([]int{0}).Nodes[0]
		n.Must("CLUSTER", "RESET", "HARD")
		r.awaitOutage(n)
		r.record(lasting, shows("redis_cluster_slots_assigned", "0", n))
	}},
	{"the loss of the majority", names("SlotsNotServed"), names("PrimaryUnreachable"), func(r *recording) {
		c := r.cluster([]int{0, 0}, "--cluster-require-full-coverage", "no")
		c.Nodes[1].Kill()
		r.awaitOutage(c.Nodes[0])
		r.record(lasting, exceeds("redis_cluster_slots_pfail", 0, c.Nodes[0]), shows("redis_cluster_state", "0", c.Nodes[0]))
	}},
	{"a dead standalone primary", names("PrimaryDown"), names("ReplicaWithoutPrimary"), func(r *recording) {
		primary, replica := r.pair()
		primary.Kill()
		r.awaitOutage(replica)
		r.record(lasting, shows("redis_master_link_up", "0", replica))
	}},
	{"a dead standalone primary whose replica restarts without files", names("PrimaryDown"), nil, func(r *recording) {
		primary, replica := r.pair()
		primary.Kill()
		replica.Kill()
		r.must(os.RemoveAll(replica.Path("dump.rdb")))
		replica.Start()
		r.awaitOutage(replica)
		r.record(lasting, shows("redis_master_link_up", "0", replica))
	}},
	{"a replica that is left behind by a promotion", names("PrimaryDown"), nil, func(r *recording) {
		_, other := promoteOneOfTwoReplicas(r)
		r.awaitOutage(other)
		r.record(lasting, shows("redis_master_link_up", "0", other))
	}},
	{"stalled safe writes", names("SafeWritesStalled"), nil, func(r *recording) {
		// A replica that has not said for half a node timeout that it is busy is removed, which ends the stall for good.
		c := r.cluster([]int{1}, "--cluster-safe-writes", "yes", "--cluster-node-timeout", "6000")
		c.Nodes[1].Must("CLIENT", "PAUSE", 600_000, "WRITE")
		r.send(c.Nodes[0], "SET key 1")
		r.awaitOutage(c.Nodes[0])
		r.record(lasting, shows("redis_cluster_safe_stalled", "1", c.Nodes[0]), served(c.Nodes...))
	}},
	refusal("OOM", func(r *recording, n *proc.Node) { n.Must("CONFIG", "SET", "maxmemory", 1) }),
	refusal("NOREPLICAS", func(r *recording, n *proc.Node) { n.Must("CONFIG", "SET", "min-replicas-to-write", 1) }),
	refusal("MISCONF", failSave, "SaveFailed"),
	refusal("paused", func(r *recording, n *proc.Node) { n.Must("CLIENT", "PAUSE", 600_000, "WRITE") }),
	refusal("maxclients", func(r *recording, n *proc.Node) { n.Must("CONFIG", "SET", "maxclients", 1) }),
	refusal("BUSY", func(r *recording, n *proc.Node) {
		n.Must("CONFIG", "SET", "busy-reply-threshold", 10)
		r.send(n, `EVAL "while true do end" 0`)
	}),
	refusal("STUCK", func(r *recording, n *proc.Node) {
		n.Must("CONFIG", "SET", "stuck-lock-threshold", 100, "busy-reply-threshold", 600_000)
		r.send(n, `EVAL "while true do end" 1 key`)
	}),
	refusal("LOADING", func(r *recording, n *proc.Node) {
		loadSlowly(n, n)
		r.send(n, "DEBUG RELOAD")
	}),
	{"a primary that loads at its start", names("AllNodesDown"), nil, func(r *recording) {
		n := r.standalone()
		loadSlowly(n, n)
		n.Must("SAVE")
		n.Kill()
		n.Args = append(n.Args, "--key-load-delay", "100000", "--loading-process-events-interval-bytes", "1024")
		n.Launch()
		r.awaitOutage(n)
		s, _ := scrape(r.targets[n]) // the port opens only after the load
		r.add(lasting, scrapes{labelsOf(n): s})
	}},
}

// refusal returns the failure in which a primary would refuse clients for a reason, but no client tries to write.
func refusal(reason string, cause func(*recording, *proc.Node), warns ...string) failure {
	return failure{reason, names("ClientsRefused"), warns, func(r *recording) {
		n := r.standalone()
		cause(r, n)
		r.record(lasting, shows(fmt.Sprintf("redis_skein_refusing{reason=%q}", reason), "1", n))
		r.awaitOutage(n)
		n.Kill() // a script would keep a core busy
	}}
}

// promoteOneOfTwoReplicas kills a standalone primary. The other replica still follows it.
func promoteOneOfTwoReplicas(r *recording) (promoted, other *proc.Node) {
	primary, promoted := r.pair()
	other = r.start("--replicaof", "127.0.0.1", fmt.Sprint(primary.Port))
	proc.WaitForSync(r.T, primary, other)
	r.record(time.Minute)
	promoted.Must("REPLICAOF", "NO", "ONE")
	primary.Must("SET", "key", "that the promoted node lacks")
	proc.WaitForSync(r.T, primary, other)
	primary.Kill()
	return promoted, other
}

func failSave(r *recording, n *proc.Node) {
	n.Must("CONFIG", "SET", "save", "3600 1")
	r.must(os.MkdirAll(n.Path("dump.rdb/in-the-way"), 0o755))
	n.Must("BGSAVE")
	r.record(interval, shows("redis_rdb_last_bgsave_status", "0", n)) // one scrape may see the refusal, but not yet its cause
}

var nodeFailures = []failure{
	{"two zones, one of which has a whole shard", nil, names("MajorityInOnePlace", "ShardInOnePlace"), func(r *recording) {
		c := r.cluster([]int{1, 0, 0}, "--availability-zone", "a")
		c.Nodes[2].Must("CONFIG", "SET", "availability-zone", "b")
		r.record(longest, shows("redis_cluster_majority_at_risk", "1", c.Nodes[0]), shows("redis_cluster_shards_at_risk", "1", c.Nodes[0]))
	}},
	{"all nodes dead", names("AllNodesDown"), nil, func(r *recording) {
		r.standalone().Kill()
		r.record(lasting)
	}},
	{"the first burst of OOM", names("WritesRefused"), nil, func(r *recording) {
		n := r.standalone()
		n.Must("CONFIG", "SET", "maxmemory", 1)
		r.awaitRefusal(n, "OOM")
		n.Must("CONFIG", "SET", "maxmemory", 0)
		r.record(lasting, shows(`redis_skein_refusing{reason="OOM"}`, "0", n))
	}},
	{"the first burst of NOREPLICAS", nil, names("WritesRefused"), func(r *recording) {
		n := r.standalone()
		refuseOneWrite(r, n, lasting)
	}},
	{"NOREPLICAS again and again", names("WritesRefused"), nil, func(r *recording) {
		n := r.standalone()
		for range 4 {
			refuseOneWrite(r, n, time.Minute)
		}
	}},
	{"a takeover that may lose safe writes", names("SafeWritesGap"), nil, func(r *recording) {
		c := r.cluster([]int{1}, "--cluster-safe-writes", "yes", "--cluster-safe-alone", "yes")
		c.Nodes[1].Kill()
		c.Nodes[0].Kill()
		c.Nodes[1].Start()
		c.Nodes[1].Must("CLUSTER", "FAILOVER", "TAKEOVER")
		c.Nodes[1].WaitSet(firstShardKey, 1)
		r.record(lasting, shows("redis_cluster_safe_gaps_total", "1", c.Nodes[1]), served(c.Nodes[1]))
	}},
	{"a client that waits behind a script", nil, names("ClientsWait"), func(r *recording) { waitBehindAScript(r, r.standalone(), longest) }},
	{"nearly full memory", nil, names("MemoryNearlyUsed"), func(r *recording) {
		n := r.standalone()
		fillMemory(r, n)
		r.record(lasting)
	}},
	{"a database without eviction fills a cache", nil, names("MemoryNearlyUsed"), func(r *recording) {
		n := r.standalone("--maxmemory-policy", "allkeys-lru")
		n.Must("CONFIG", "SET", "database-maxmemory-policy", "1 noeviction")
		fillMemory(r, n)
		r.record(lasting)
	}},
	{"a nearly full container", nil, names("ContainerMemoryNearlyUsed"), func(r *recording) {
		n := r.standalone()
		s := r.record(lasting)[labelsOf(n)]
		r.edit(s, "redis_skein_container_room_bytes", s["redis_memory_used_bytes"])
	}},
	{"memory that maxdisk cannot relieve", nil, names("MemoryNearlyUsed"), func(r *recording) {
		n := r.standalone("--maxdisk", "64mb")
		fillMemory(r, n)
		r.record(lasting, shows("redis_disk_nothing_to_move", "1", n))
	}},
	{"a nearly full maxdisk", nil, names("MaxDiskNearlyUsed"), func(r *recording) {
		n := r.standalone("--maxdisk", "64mb", "--maxmemory", "1gb")
		s := r.record(lasting)[labelsOf(n)]
		r.edit(s, "redis_memory_used_bytes", s["redis_memory_max_bytes"])
		r.edit(s, "redis_disk_used_bytes", s["redis_disk_capacity_bytes"])
	}},
	{"a file of maxdisk that cannot be written", nil, names("MaxDiskWritesFail"), func(r *recording) {
		n := r.standalone("--maxdisk", "64mb")
		r.edit(r.record(lasting)[labelsOf(n)], "redis_disk_write_failing", "1")
	}},
	{"a replica with too little memory", nil, names("ReplicaDataDoesNotFit"), func(r *recording) {
		primary, replica := r.pair()
		replica.Must("CONFIG", "SET", "maxmemory", "1mb")
		primary.Must("SETRANGE", "big", 8<<20, "x")
		proc.WaitForSync(r.T, primary, replica)
		r.record(lasting)
	}},
	{"a replica that cannot log in", nil, names("ReplicaWithoutPrimary"), func(r *recording) {
		primary, replica := r.pair()
		replica.Must("CONFIG", "SET", "masteruser", "unknown", "masterauth", "wrong")
		primary.Must("CLIENT", "KILL", "TYPE", "replica")
		r.record(lasting, shows("redis_master_link_up", "0", replica))
	}},
	{"a replica that applies nothing", nil, names("ReplicaLagging"), func(r *recording) {
		primary, replica := r.pair()
		replica.Must("CLIENT", "PAUSE", 600_000, "WRITE")
		primary.Must("SET", "key", 1)
		r.record(lasting, exceeds(fmt.Sprintf("redis_skein_replica_lag_seconds{replica=%q}", replica.Addr()), 5, primary))
	}},
	{"repeated full syncs", nil, names("ManyFullSyncs"), func(r *recording) {
		primary, replica := r.pair()
		for range 6 {
			replica.Must("REPLICAOF", "NO", "ONE")
			replica.Must("REPLICAOF", "127.0.0.1", primary.Port)
			proc.WaitForSync(r.T, primary, replica)
		}
		r.record(lasting)
	}},
	{"a certificate that expires tomorrow", nil, names("CertificateExpires"), func(r *recording) {
		cert, key := r.TempDir()+"/cert", r.TempDir()+"/key"
		_, err := proc.Run(r.T, proc.Patience, "", proc.Tool(r.T, "openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
			"-nodes", "-days", "1", "-subj", "/CN=node", "-keyout", key, "-out", cert)
		r.must(err)
		r.standalone("--tls-port", fmt.Sprint(testport.Free(r)), "--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no")
	}},
	{"a node that nobody adds", nil, names("NodeNotJoined"), func(r *recording) {
		r.cluster([]int{0})
		r.start(proc.ClusterArgs()...)
		r.record(longest)
	}},
}

func refuseOneWrite(r *recording, n *proc.Node, then time.Duration) {
	n.Must("CONFIG", "SET", "min-replicas-to-write", 1)
	r.awaitRefusal(n, "NOREPLICAS")
	n.Must("CONFIG", "SET", "min-replicas-to-write", 0)
	r.record(then, shows(`redis_skein_refusing{reason="NOREPLICAS"}`, "0", n))
}

// fillMemory makes a node use 93% of maxmemory, for database 1.
func fillMemory(r *recording, n *proc.Node) {
	r.must(n.NewClient(1).SetRange(r.Context(), "big", 32<<20, "x").Err())
	n.Must("CONFIG", "SET", "maxmemory", n.InfoInt("memory", "used_memory")*100/93)
}

// A pod that is Pending has no address, and so is no target.
var podFailures = []failure{
	{"the pod of a replica is pending", nil, names("NodeMissing"), func(r *recording) {
		c := r.cluster([]int{1, 0, 0})
		c.Nodes[3].Kill()
		delete(r.targets, c.Nodes[3])
		r.record(lasting, shows("redis_skein_unreachable_nodes", "1", c.Nodes[:3]...), served(c.Nodes[:3]...))
	}},
	{"all targets vanish", nil, names("NodeMissing"), func(r *recording) {
		r.standalone()
		r.add(lasting, nil)
	}},
	{"all pods of a release are pending", names("AllPodsMissing"), nil, func(r *recording) {
		r.groups = append(r.groups, "skein-nodes")
		r.standalone()
		r.add(lasting, nil)
	}},
	{"the only pod comes back empty at another address", names("SlotsNotServed"), nil, func(r *recording) {
		member, empty := memberAndEmptyNode(r)
		r.add(time.Minute, scrapes{podLabels("skein-0-0", "10.0.0.1"): member})
		r.add(lasting, scrapes{podLabels("skein-0-0", "10.0.0.2"): empty})
	}},
	{"the pods of a new release pull their image, and are evicted", nil, names("NodeDown"), func(r *recording) {
		r.groups = append(r.groups, "skein-nodes")
		r.add(lasting, scrapes{podLabels("skein-0-0", "10.0.0.1"): nil})
		r.add(lasting, nil)
	}},
	{"the pods of a new release are pending", nil, names("PodPending", "BackupPodMissing"), func(r *recording) {
		r.groups = append(r.groups, "skein-nodes", "skein-backup")
		r.add(longest, pendingPod("skein-join-6d4cf56db6-x2x9k"))
	}},
	{"the pod of the backup is pending", nil, names("BackupTooOld"), func(r *recording) {
		r.add(time.Minute, scrapes{backupLabels: backupMetrics(r)})
		r.add(lasting, nil)
	}},
}

func podLabels(name, host string) string {
	return fmt.Sprintf(`%s,pod=%q,instance="%s:9121"`, nodeLabels, name, host)
}

// memberAndEmptyNode returns the samples of a node with and without slots, and records neither.
func memberAndEmptyNode(r *recording) (member, empty samples) {
	n := r.cluster([]int{0}).Nodes[0]
	member = r.record(interval, served(n))[labelsOf(n)]
	n.Must("CLUSTER", "RESET", "HARD")
	empty = r.record(interval, shows("redis_cluster_slots_assigned", "0", n))[labelsOf(n)]
	r.phases = nil
	return member, empty
}

// pendingPod returns what kube-state-metrics reports of such a pod.
func pendingPod(name string) scrapes {
	return scrapes{`job="kube-state-metrics"`: {fmt.Sprintf(`kube_pod_status_phase{namespace="shop",pod=%q,phase="Pending"}`, name): "1"}}
}

var backupFailures = []failure{
	{"no backup", nil, names("BackupTooOld"), func(r *recording) {
		r.add(lasting, scrapes{backupLabels: parse(r.skein("backup", "metrics", r.TempDir()))})
	}},
	{"a dead exporter", nil, names("BackupTooOld"), func(r *recording) { r.add(lasting, scrapes{backupLabels: nil}) }},
	editedBackup("BackupTooOld", "skein_backup_last_restorable_age_seconds", "100000"),
	editedBackup("BackupSnapshotTooOld", "skein_backup_snapshot_age_seconds", "200000"),
	editedBackup("BackupGap", "skein_backup_last_gap_timestamp_seconds", "1"),
	editedBackup("BackupFilesMissing", "skein_backup_missing_files", "1"),
}

func editedBackup(alert, series, value string) failure {
	return failure{series, nil, names(alert), func(r *recording) {
		s := backupMetrics(r)
		r.edit(s, series, value)
		r.add(lasting, scrapes{backupLabels: s})
	}}
}

// backupMetrics takes a backup, and returns its metrics.
func backupMetrics(r *recording) samples {
	dir := r.TempDir()
	r.skein("backup", r.start().Addr(), dir)
	return parse(r.skein("backup", "metrics", dir))
}

var failures = slices.Concat(outages, nodeFailures, podFailures, backupFailures)

func TestFailuresFireTheirAlerts(t *testing.T) {
	t.Parallel()
	for _, f := range failures {
		t.Run(f.name, func(t *testing.T) {
			r := newRecording(t)
			f.happen(r)
			r.evaluate(pages(f.pages...), fires("warning", f.warns...))
		})
	}
}

func TestEveryAlertHasAFailure(t *testing.T) {
	for _, path := range []string{generalRules, releaseRules} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(string(text), -1) {
			if !slices.ContainsFunc(failures, func(f failure) bool { return slices.Contains(f.pages, m[1]) || slices.Contains(f.warns, m[1]) }) {
				t.Errorf("no failure fires %s", m[1])
			}
		}
	}
}

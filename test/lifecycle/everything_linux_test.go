package lifecycle

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

var onlyEpisodes = flag.String("episodes", "", "TestEverything runs only the events whose names match this regular expression")

const operatorPassword = "operator"

var everything = layout{shards: 3, replicas: 2, balanced: true, safeWrites: true, keepsTimeout: true, prepare: balance, args: strings.Fields(`
	--tls-proxy-port ` + proc.OwnProxyPort + ` --notify-keyspace-events Kz --cluster-safe-writes yes --cluster-databases 3
	--cluster-secret old --requirepass ` + operatorPassword + ` --masterauth ` + operatorPassword + `
	--user jobs on >secret ~* &* +@all -@dangerous +info
	--maxmemory 32mb --maxmemory-policy volatile-lru --shutdown-on-sigterm failover`)}

// A marathon is one cluster that goes through all episodes, again and again.
type marathon struct {
	*deployment
	queues []*jobQueue
	worst  map[string]*experience // by episode

	rounds    int
	levelRows string // of the table of levels
}

// An experience is the worst that applications have seen in the runs of an episode.
type experience struct {
	runs       int
	errors     map[string]int
	wait, jobs time.Duration // for a request to succeed; for any job to run
}

// Goal: the features work together, for a long time.
// Method: a cluster with all of them is upgraded from the last release, taken back and upgraded again. Then it goes through the episodes. No
// round that begins after the first third of the time restarts a process, so that leaks add up. The log ends with tables of
// what applications have seen, and of the live heap and other levels after each round.
func TestEverything(t *testing.T) {
	if *soakTime == 0 {
		t.Skip("make soak runs it")
	}
	old, current := proc.Released(t, proc.LastRelease).WithProcs(4), proc.Skein(t).WithProcs(4)
	old.TLS = proc.NewTLS(t)
	current.TLS = old.TLS
	m := &marathon{deployment: deploy(t, old, everything), worst: map[string]*experience{}}
	m.toolFlags = []string{"--tls", "--cacert", old.TLS.CertFile, "-a", operatorPassword}
	m.unshardQueues()
	m.retry(m.home(), "FT.CREATE", "pages", "PREFIX", 1, pagePrefix, "SCHEMA", "kind", "TAG", "size", "NUMERIC")
	balancer := startHAProxy(m.deployment)
	m.queues = startQueues(t, balancer)
	stopCache := m.keepCacheFull(balancer)
	defer stopCache()
	for _, q := range m.queues {
		q.counting.Store(true)
	}
	defer m.reportLevels()
	defer m.report()

	for _, m.program = range []proc.Program{current, old} {
		m.run(upgrade)
	}
	m.program, m.args = current, append(m.args, "--string-compression", "yes", "--compress-idle-after", "1", "--maxdisk", "64mb")
	m.run(upgrade)
	m.fillTombstones(balancer)
	backup := startBackup(m.deployment)
	stopTurnover := m.turnOver(balancer)
	defer stopTurnover()

	began := time.Now()
	early := m.round(true)
	for time.Since(began) < *soakTime/3 {
		m.round(true)
	}
	before := m.round(false)
	for _, name := range []string{goroutines, descriptors} { // the memory of a restarted node has yet to reach its level
		before[name] = min(before[name], early[name])
	}
	last := m.round(false)
	for time.Since(began) < *soakTime {
		last = m.round(false)
	}
	m.checkLevels(before, last)
	for _, n := range m.nodes {
		if n.InfoInt("memory", "disk_values") == 0 {
			t.Errorf("%v has no values on its disk", n)
		}
	}
	stopTurnover()
	stopCache()
	m.stopQueues()
	m.checkReplicas()
	t.Log(backup.list())
	m.checkRestored(backup)
}

// stopQueues ends the queues' programs when all jobs have run to their end.
func (m *marathon) stopQueues() {
	for _, q := range m.queues {
		q.drain()
	}
	proc.Wait(m.t, redeliveryTime, "the last jobs to end", func() string {
		contents := m.contents()
		for _, key := range []string{"1 bull:steady:active", "2 asynq:{default}:active"} {
			if contents[key] != "" {
				return key + " is not empty"
			}
		}
		return ""
	})
	for _, q := range m.queues {
		q.kill()
	}
}

func (m *marathon) contents() workload.Contents {
	all := workload.Contents{}
	for _, p := range m.primaries() {
		maps.Copy(all, workload.ReadContents(m.t, p, 3))
	}
	return all
}

// checkRestored compares all keys of the backup with those of the cluster, and the cache's index with its keys in both.
func (m *marathon) checkRestored(b *backup) {
	for _, n := range m.nodes {
		n.Must("CONFIG", "SET", "maxmemory", 0) // long replies would evict keys
	}
	restored := b.check()
	proc.Wait(m.t, patience, "the backup to equal the cluster", func() string { // keys still expire
		pages := int64(len(restored.Must("KEYS", pagePrefix+"*").([]any)))
		for _, n := range []*proc.Node{restored, m.home()} {
			if found := n.Must("FT.SEARCH", "pages", "@size:[0 +inf]", "LIMIT", 0, 0, "TIMEOUT", 0).([]any)[0]; found != pages {
				return fmt.Sprintf("%s finds %v of %d pages", n, found, pages)
			}
		}
		return workload.ReadContents(m.t, restored, 3).Diff(m.contents())
	})
}

func (m *marathon) unshardQueues() {
	home := m.home().Addr()
	for _, db := range []string{"1", "2"} {
		m.manage("unshard", "--to", home, "--maxmemory-policy", "noeviction", home, db)
	}
}

// These begin the keys of the cache. No key of a workload begins with their first letter.
const pagePrefix, profilePrefix = "page:", "profile:"

// profiles is the number of different strings in the cache.
const profiles = 50_000

const profileStart = `{"version":%d,`

// profile returns the JSON text of one version of a string. Like the values of a real cache, these texts resemble each other.
func profile(id, version int) string {
	r := rand.New(rand.NewPCG(uint64(id), 0))
	orders := make([]string, 2+r.IntN(20))
	for i := range orders {
		orders[i] = fmt.Sprintf(`{"order":%d,"status":%q,"currency":"EUR","total_in_cents":%d,"shipping":{"carrier":"postal service","insured":false}}`,
			r.IntN(1e6), []string{"pending", "paid", "delivered"}[r.IntN(3)], r.IntN(1e4))
	}
	return fmt.Sprintf(profileStart+`"id":%d,"email":"user%x@example.com","orders":[%s]}`, version, id, r.Uint32(), strings.Join(orders, ","))
}

// keepCacheFull writes indexed hashes and compressible strings with a TTL, and returns when every shard evicts.
// Each string that it replaces must be intact, and no older than the last acknowledged one. The workloads check for errors.
func (m *marathon) keepCacheFull(addr string) (stop func()) {
	c := redis.NewClient(&redis.Options{Addr: addr, Username: "app", Password: "secret", ReadTimeout: patience})
	ctx, cancel := context.WithCancel(m.t.Context())
	version, acknowledged := 0, make([]int, profiles)
	write := func(pages int) error {
		version++
		pipe := c.Pipeline()
		replaced := map[int]*redis.StatusCmd{}
		for range pages {
			id := rand.IntN(profiles)
			replaced[id] = pipe.SetArgs(ctx, fmt.Sprint(profilePrefix, id), profile(id, version), redis.SetArgs{TTL: time.Hour, Get: true})
			size := rand.IntN(8000)
			pipe.Eval(ctx, "redis.call('HSET', KEYS[1], unpack(ARGV)) return redis.call('EXPIRE', KEYS[1], 3600)",
				[]string{fmt.Sprint(pagePrefix, rand.IntN(1e6))}, "kind", size%10, "size", size, "body", strings.Repeat("x", size))
		}
		cmds, _ := pipe.Exec(ctx)
		for id, old := range replaced {
			if old.Val() != "" {
				var found int
				fmt.Sscanf(old.Val(), profileStart, &found)
				if want := profile(id, max(found, acknowledged[id])); old.Val() != want {
					m.t.Errorf("%s%d was %q, want %q", profilePrefix, id, old.Val(), want)
				}
			}
			if old.Val() != "" || old.Err() == redis.Nil {
				acknowledged[id] = version
			}
		}
		for _, cmd := range cmds {
			if err := cmd.Err(); err != nil && err != redis.Nil {
				return err
			}
		}
		return nil
	}
	for _, p := range m.primaries() {
		for p.InfoInt("stats", "evicted_keys") == 0 {
			if err := write(100); err != nil {
				m.t.Fatal("filling the cache: ", err)
			}
		}
	}
	var writing sync.WaitGroup
	writing.Go(func() {
		defer c.Close()
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			write(10)
		}
	})
	return func() {
		cancel()
		writing.Wait()
	}
}

// rest is the time in which the balancer takes a node back after its failure or restart. The queues and the cache go on.
const rest = 10 * time.Second

// round runs each episode once, and returns the levels afterwards.
func (m *marathon) round(withRestarts bool) levels {
	for _, e := range episodes {
		if (withRestarts || !e.restarts) && regexp.MustCompile(*onlyEpisodes).MatchString(e.name) {
			m.run(e)
		}
	}
	m.rounds++
	name := fmt.Sprint("round ", m.rounds)
	if withRestarts {
		name += ", with restarts"
	}
	after := m.measure(name)
	m.checkCompressed()
	return after
}

// checkCompressed fails unless every node holds a good part of the cache's strings, and of its idle hashes, compressed.
func (m *marathon) checkCompressed() {
	for _, n := range m.nodes {
		for _, field := range []string{"string_compression_saved_bytes", "idle_compression_saved_bytes"} {
			if saved := n.InfoInt("memory", field); saved < 1<<20 {
				m.t.Errorf("%s is only %d on %s", field, saved, n)
			}
		}
	}
}

// run takes new instances of all workloads through an episode, and checks their data.
func (m *marathon) run(e episode) {
	m.t.Logf("%s: %s", time.Now().Format(time.StampMilli), e.name)
	if dbs := m.home().Info("keyspace"); e.crash && (dbs["db1"] == "" || dbs["db2"] == "") {
		m.t.Fatal("the crash would miss the queues")
	}
	m.deleteWorkloadKeys()
	tr := m.newTraffic()
	balance(m.deployment)
	if tr.evicts, tr.graceful = true, !e.crash; e.crash {
		tr.expected = []string{disconnected}
	}
	if e.alone {
		tr.expected = append(tr.expected, "NOREPLICAS")
	}
	defer tr.stop()
	for i, w := range workloads {
		tr.start(w, tagOf(i))
	}
	tr.waitProgress(2 * int64(len(m.nodes))) // each client has connected to each node
	for _, q := range m.queues {
		q.crashing.Store(e.crash || e.alone)
		q.longestPause()
	}
	tr.longestWait()

	e.run(m.deployment)
	for _, q := range m.queues {
		q.crashing.Store(false)
	}
	m.settle()
	tr.waitProgress(10)
	tr.stop()

	if m.worst[e.name] == nil {
		m.worst[e.name] = &experience{errors: map[string]int{}}
	}
	w := m.worst[e.name]
	w.runs, w.wait = w.runs+1, max(w.wait, tr.longestWait())
	maps.Copy(w.errors, tr.seen)
	delete(w.errors, "NOSCRIPT") // a workload calls its script before it loads it
	for _, q := range m.queues {
		w.jobs = max(w.jobs, q.longestPause())
	}
	primaries := m.primaries()
	checkCopy(m.deployment, "the primaries", primaries, m.shardFinder(primaries))
	for _, n := range m.nodes {
		if !strings.Contains(n.Text("CLUSTER", "INFO"), "cluster_safe_gaps:0\r") {
			m.t.Errorf("%s counts a gap", n)
		}
	}
	if m.t.Failed() {
		m.t.FailNow()
	}
	if e.crash || e.restarts {
		time.Sleep(rest)
	}
}

func (m *marathon) deleteWorkloadKeys() {
	m.home().Do("FT.DROPINDEX", "found") // the first time there is none
	for _, p := range m.primaries() {
		for _, key := range p.Must("KEYS", "[^"+pagePrefix[:1]+"]*").([]any) {
			p.Must("DEL", key)
		}
	}
}

// checkReplicas compares the replicas with their primaries.
func (m *marathon) checkReplicas() {
	for _, p := range m.primaries() {
		for _, r := range m.replicas(p) {
			m.wait(fmt.Sprintf("%s to have the digest of %s", r, p), func() bool { return r.Digest() == p.Digest() })
		}
	}
}

func (m *marathon) report() {
	table := "| Event | Runs | Errors | Longest wait, s | Longest pause of jobs, s |\n|---|---|---|---|---|\n"
	for _, e := range append([]episode{upgrade}, episodes...) {
		if w := m.worst[e.name]; w != nil {
			table += fmt.Sprintf("| %s | %d | %s | %.1f | %.1f |\n", e.name, w.runs, strings.Join(slices.Sorted(maps.Keys(w.errors)), ", "), w.wait.Seconds(), w.jobs.Seconds())
		}
	}
	m.t.Log("\n" + table)
}

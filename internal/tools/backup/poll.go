package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/dataset"
)

type replyError = resp.ReplyError

const (
	pollEvery  = 100 * time.Millisecond
	countEvery = time.Second     // for the keys of a shard
	pollWait   = time.Second     // for the answers of one poll, unless a node is known to be slow
	askTime    = 5 * time.Second // until a connection is given up
	maxSpans   = 10000           // polls that wait for a commit
)

// answer is what one node says in a poll.
type answer struct {
	addr     string
	err      error
	info     map[string]string // INFO replication
	nodes    []client.Node
	self     client.Node
	witness  bool
	restores int64             // calls of RESTORE so far; only asked while the node imports a slot
	settings map[string]string // nil: unknown
	keys     *int64            // likewise
	revision uint8
	local    bool // a Skein node on this machine; see turns
	stream   *stream
	took     time.Duration // 0 after an error
}

func (a *answer) number(field string) int64 { return client.Number(a.info, field) }

// contact is a node that may be asked. Its connection belongs to the goroutine that asks while busy.
type contact struct {
	conn    *client.Conn
	busy    chan *answer
	primary bool
	took    time.Duration     // of its last answer; for the poller only
	info    map[string]string // CLUSTER INFO, asked once per connection of a primary without slots

	revision uint8 // see archive.Snapshot; asked once per connection
	local    bool  // see answer.local
	noConfig bool  // the node refuses CONFIG GET on this connection
	noExport bool  // likewise, CLUSTER DEFINITIONS
	keys     *int64
	counted  time.Time
}

// isWitness reports whether the node is a witness, which only a restart can change. A node that refuses
// to tell counts as none, so it is backed up like any primary that may get slots.
func (c *contact) isWitness(addr string) (bool, error) {
	if c.info == nil {
		v, err := c.conn.Ask(askTime, "CLUSTER", "INFO")
		if err != nil && !client.Refused(err) {
			return false, fmt.Errorf("%s: CLUSTER INFO: %w", addr, err)
		}
		c.info = client.Fields(v.Text())
	}
	return c.info["cluster_witness"] == "yes", nil
}

type poller struct {
	r        *recorder
	contacts map[string]*contact
	askAll   bool // replicas too, because one may have taken over
}

func newPoller(r *recorder, nodes []client.Node) *poller {
	p := &poller{r: r, contacts: map[string]*contact{r.seed: {primary: true}}}
	p.learn([]*answer{{addr: r.seed, nodes: nodes}}, false)
	return p
}

func (p *poller) run(ctx context.Context) {
	r := p.r
	for good := time.Now(); ctx.Err() == nil; sleep(ctx, max(pollEvery, time.Duration(len(p.contacts))*time.Millisecond)) {
		began := time.Now()
		answers, silence := p.ask(ctx)
		r.mu.Lock()
		err := r.observe(ctx, answers, began)
		if err != nil && silence != nil {
			err = fmt.Errorf("%w (%v)", err, silence)
		}
		r.mu.Unlock()
		p.askAll = err != nil || r.cluster && fewShards(answers)
		p.learn(answers, err == nil)
		switch {
		case err == nil:
			good = time.Now()
		case !r.Follow && !r.partial && (errors.Is(err, errShardDown) || errors.Is(err, errNoPrimary)) && (time.Since(good) > patience || r.AllowPartial && time.Since(good) > 2*pollWait):
			r.out.Linef("Warning: %v. Saving what the other nodes have.", err)
			if r.saveOrphans(ctx, answers); errors.Is(err, errNoPrimary) && len(r.orphans) == 0 {
				r.fail(err)
			}
			r.mu.Lock()
			r.partial, good = true, time.Now()
			r.mu.Unlock()
		case !r.Follow && time.Since(good) > patience:
			r.fail(err)
		case time.Since(good) > 2*pollWait && ctx.Err() == nil:
			r.warn(err)
		}
	}
}

// fewShards reports whether fewer than three primaries have slots. Replicas can then elect a new
// primary while all the old ones answer and know nothing of it.
func fewShards(answers []*answer) bool {
	shards := 0
	for _, a := range answers {
		if a.stream != nil && len(a.self.Slots) > 0 {
			shards++
		}
	}
	return shards < 3
}

// ask returns the answers that arrive in time, and why one is missing.
func (p *poller) ask(ctx context.Context) (answers []*answer, silence error) {
	asked := map[string]*contact{}
	limit := pollWait
	for addr, c := range p.contacts {
		if len(c.busy) > 0 { // too late for its own poll
			c.took = (<-c.busy).took
			c.busy = nil
		}
		if c.busy == nil && (c.primary || p.askAll) {
			done := make(chan *answer, 1)
			c.busy, asked[addr] = done, c
			if c.primary {
				limit = max(limit, 2*c.took)
			}
			p.r.workers.Go(func() {
				began := time.Now()
				a := p.query(ctx, addr, c)
				if a.err == nil {
					a.took = time.Since(began)
				}
				done <- a
			})
		}
	}
	if p.r.Follow { // the end of a poll dates the offsets of all its answers
		limit = min(limit, maxUncertainty)
	}

	wait, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, c := range asked {
		var a *answer
		select {
		case a = <-c.busy:
		case <-wait.Done():
			if len(c.busy) == 0 {
				continue
			}
			a = <-c.busy
		}
		c.busy, c.took = nil, a.took
		if a.err == nil {
			answers = append(answers, a)
		} else if c.primary {
			silence = a.err
		}
	}
	return answers, silence
}

// query asks for the slots before the offset. A node that claims a slot then has all of the slot's
// keys in its stream up to that offset.
func (p *poller) query(ctx context.Context, addr string, c *contact) *answer {
	a := &answer{addr: addr}
	fresh := c.conn == nil
	if fresh {
		c.info, c.noConfig, c.noExport, c.keys, c.counted = nil, false, false, nil, time.Time{}
		if c.conn, a.err = p.r.login.Open(ctx, addr); a.err != nil {
			return a
		}
	}
	ask := func(args ...string) string {
		if a.err != nil {
			return ""
		}
		v, err := c.conn.Ask(askTime, args...)
		if err != nil {
			a.err = fmt.Errorf("%s: %s: %w", addr, args[0], err)
		}
		return v.Text()
	}
	if fresh {
		server := client.Fields(ask("INFO", "server"))
		c.revision = dataset.RevisionOf(server)
		// Other servers would spend their turn waiting for repl-diskless-sync-delay.
		c.local = server["skein_version"] != "" && isLocal(c.conn)
		if !p.r.cluster && server["skein_version"] != "" { // for Sentinel clients, a cluster node may report the mode standalone
			maps.Copy(server, client.Fields(ask("INFO", "cluster")))
		}
		if a.err == nil && !p.r.cluster && p.r.Follow {
			a.err = p.checkStandalone(addr, c.conn, server)
		}
	}
	a.revision, a.local = c.revision, c.local
	if p.r.cluster {
		if text := ask("CLUSTER", "NODES"); a.err == nil {
			a.nodes, a.err = client.ParseNodes(text, addr)
		}
	}
	for _, n := range a.nodes {
		if n.Myself {
			a.self = n
		}
	}
	if a.self.Primary && len(a.self.Slots) == 0 {
		a.witness, a.err = c.isWitness(addr)
	}
	if len(a.self.Importing)+len(a.self.Migrating) > 0 {
		for name, value := range client.Fields(ask("INFO", "commandstats")) {
			if strings.HasPrefix(name, "cmdstat_restore") {
				calls, _ := strconv.ParseInt(client.Pairs(value)["calls"], 10, 64)
				a.restores += calls
			}
		}
	}
	if a.err == nil && !a.witness {
		a.err = p.queryData(a, c)
	}
	if a.info = client.Fields(ask("INFO", "replication")); a.err != nil {
		c.conn.Close()
		c.conn = nil
	} else if a.info["master_recovering"] == "yes" { // its offset would pass for a failover that has lost writes
		a.err = fmt.Errorf("%s has restarted, and a replica may have newer data", addr)
	}
	return a
}

var errNowCluster = errors.New("belongs to a cluster now")

// checkStandalone keeps one shard from passing for all the data, after a server has restarted in cluster mode.
func (p *poller) checkStandalone(addr string, c *client.Conn, server map[string]string) error {
	node, err := c.ProxyNode()
	if node != nil || cmp.Or(server["redis_mode"], server["server_mode"]) == "cluster" || server["cluster_enabled"] == "1" {
		if err = fmt.Errorf("%s %w", addr, errNowCluster); addr == p.r.seed {
			p.r.fail(err)
		}
	}
	return err
}

// queryData asks for the settings that a replay needs and, once a second, for the number of keys.
// Servers do not replicate CONFIG SET, so only asking in each poll shows when a setting has changed.
func (p *poller) queryData(a *answer, c *contact) (err error) {
	if !c.noConfig {
		a.settings, err = dataset.AskSettings(c.conn, askTime)
		if reply, ok := errors.AsType[replyError](err); ok {
			if c.noConfig = reply.Code() == "NOPERM" || reply.Code() == "ERR"; c.noConfig && p.r.Follow {
				p.r.notify("%s refuses CONFIG GET, so a restore will replay its changes with the settings of the target", a.addr)
			}
		} else if err != nil {
			return fmt.Errorf("%s: CONFIG GET: %w", a.addr, err)
		}
	}
	if p.r.Follow && time.Since(c.counted) >= countEvery {
		v, err := c.conn.Ask(askTime, "INFO", "keyspace")
		if err == nil {
			c.keys, c.counted = new(client.KeyspaceTotal(client.Fields(v.Text()), "keys")), time.Now()
		} else if !client.Refused(err) {
			return fmt.Errorf("%s: INFO: %w", a.addr, err)
		}
	}
	a.keys = c.keys

	if addr, last := p.r.definitionSource(); addr == a.addr && last.IsZero() && p.r.cluster {
		return p.r.readDefinitions(addr, c, last)
	}
	return nil
}

// replicas returns the addresses of the node's replicas.
func (a *answer) replicas() (addrs []string) {
	for _, n := range a.nodes {
		if !n.Primary && n.PrimaryID == a.self.ID && !n.Failed && n.Addr != "" {
			addrs = append(addrs, n.Addr)
		}
	}
	for i := 0; a.nodes == nil && a.info["slave"+strconv.Itoa(i)] != ""; i++ {
		if f := client.Pairs(a.info["slave"+strconv.Itoa(i)]); f["port"] != "0" && f["state"] == "online" {
			addrs = append(addrs, net.JoinHostPort(f["ip"], f["port"]))
		}
	}
	return addrs
}

// learn notes the nodes that the answers name. After a complete poll it forgets the others.
func (p *poller) learn(answers []*answer, complete bool) {
	named := map[string]bool{p.r.seed: !p.r.cluster} // the value says whether it is a primary
	for _, a := range answers {
		for _, addr := range a.replicas() {
			if !named[addr] {
				named[addr] = false
			}
		}
		for _, n := range a.nodes {
			if n.Addr != "" {
				named[n.Addr] = named[n.Addr] || n.Primary && !n.Failed
			}
		}
		if host := a.info["master_host"]; host != "" && !p.r.cluster && a.stream != nil {
			// After a planned failover, the stream moves to the new primary. Otherwise that is only a stand-in.
			addr := net.JoinHostPort(host, a.info["master_port"])
			named[addr] = named[addr] || a.stream.primary
		}
		named[a.addr] = named[a.addr] || a.stream != nil
	}
	for addr, primary := range named {
		if p.contacts[addr] == nil {
			p.contacts[addr] = &contact{}
		}
		c := p.contacts[addr]
		c.primary = primary || c.primary && !complete
	}
	for addr, c := range p.contacts {
		if _, ok := named[addr]; !ok && complete && c.busy == nil {
			if delete(p.contacts, addr); c.conn != nil {
				c.conn.Close()
			}
		}
	}
}

// observe takes the answers of a poll. It returns an error unless they account for all slots. The
// caller holds mu.
func (r *recorder) observe(ctx context.Context, answers []*answer, began time.Time) error {
	if len(r.spans) >= maxSpans {
		return errors.New("the backup cannot keep up with the changes")
	}
	sources, owners, err := r.sources(answers)
	now := r.now()
	for _, a := range answers {
		for _, s := range r.streams {
			if a.info["role"] == "slave" && a.info["master_replid"] == s.id {
				s.noteStandby(a, now)
			}
		}
	}
	for _, a := range sources {
		if a.stream = r.match(a, began); a.stream == nil && err == nil {
			r.shards++
			a.stream = r.startStream(ctx, &stream{shard: r.shards, addr: a.addr, seen: now, revision: a.revision})
		}
		if a.stream != nil {
			a.stream.replicas, a.stream.local = a.replicas(), a.local
			a.stream.primary = a.stream.primary || a.info["role"] == "master"
			r.noteSettings(a)
			a.stream.note(a, now, began)
		}
	}
	if err != nil {
		return err
	}
	r.retainStreams(sources)
	if r.partial {
		r.noteDivided(sources)
	}
	// The margin keeps the times of all units up to the polled offsets before the end of the span.
	if s := r.layouter.add(now.Add(time.Millisecond), sources, owners); s != nil {
		r.addOrphans(s)
		r.spans = append(r.spans, s)
	}
	return nil
}

// noteSettings asks for a new snapshot if the settings or the revision of a source have changed. They did so after the
// end of the last span, which is two polls ago.
func (r *recorder) noteSettings(a *answer) {
	s := a.stream
	if s.revision != a.revision {
		s.revision = a.revision
		r.cut(s, r.layouter.polls[1].time, a.number("master_repl_offset"), a.addr+" now runs a release in which some commands have other effects")
	}
	if a.settings == nil {
		return
	} else if s.settings != nil && !maps.Equal(s.settings, a.settings) {
		r.cut(s, r.layouter.polls[1].time, a.number("master_repl_offset"), "a setting that affects the data changed on "+a.addr)
	}
	s.settings = a.settings
}

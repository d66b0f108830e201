package configmerge

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/command"
)

// Peer is another Skein node of the cluster.
type Peer struct {
	ID  string
	Ask func(ctx context.Context, args ...string) (reply string, err error) // sends a command as a client
}

// Me is what a Keeper needs to know about its own node.
type Me struct {
	ID      string
	Cluster uint64 // id of the cluster, 0: it has none
	// Member says that the node has slots or follows a primary. A node that has just joined
	// does not.
	Member bool
}

// Options are what New needs.
type Options struct {
	On    func() bool // cluster-acl-sync
	Me    func() Me
	Peers func() []Peer           // those that can be reached
	Load  func() (string, error)  // the table of the last process, "" if there is none
	Save  func(text string) error // stores the text for the next process
	Log   *slog.Logger
	Clock *clock.Clock // nil: the system's
	Parts []*Part
}

// Keeper does a node's part in keeping things the same. Run needs a goroutine. Changed, Adopt
// and Pending may be called under any lock, everything else on any goroutine that holds no slot
// lock.
type Keeper struct {
	opt  Options
	wake chan struct{} // capacity 1: many changes are one reason to look

	awaited, flushed atomic.Uint64 // changes of Awaited parts, and how many of them Flush has covered
	flushMu          sync.Mutex    // held during Flush, before mu

	pendingMu sync.Mutex      // a leaf
	pending   map[string]edit // not in the table yet, by the table's names

	mu      sync.Mutex // held while things are taken, so no other lock may be held when locking it
	table   *Table
	text    string             // of table
	sum     string             // of text
	unsaved bool               // saving text has failed
	tried   map[string]attempt // the last attempt to take an entry of the table
	news    *Table             // changes made here that other nodes have not been told of; may be nil
	fault   map[string]string  // by id: why a peer could not be asked last time
}

// How often a node checks whether it belongs to another cluster, and asks another node.
const (
	lookEvery = 100 * time.Millisecond
	askEvery  = time.Second
)

// New returns a keeper with the table that the last process stored.
func New(o Options) *Keeper {
	if o.Clock == nil {
		o.Clock = new(clock.Clock)
	}
	k := &Keeper{opt: o, wake: make(chan struct{}, 1), table: &Table{}, tried: map[string]attempt{}, fault: map[string]string{}}
	text, err := o.Load()
	if err == nil && text != "" {
		var t *Table
		if t, err = Parse(text); err == nil {
			k.table = t
		}
	}
	if err != nil {
		o.Log.Warn("Cannot read the file of shared users and functions. They will be fetched from the other nodes", "err", err)
	}
	k.text = k.table.String()
	k.sum = sum(k.text)
	return k
}

// Start takes over what the last process knew, before clients connect. If this node's own
// files differ from that, they are older.
func (k *Keeper) Start() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.takePending() // reading the configuration is no change
	for _, p := range k.opt.Parts {
		things, _ := p.Now()
		if p.Chosen {
			p.was = maps.Clone(things)
		}
		if p.Begin != nil {
			p.Begin(things)
		}
	}
	if k.opt.On() {
		k.take()
	}
}

// Run spreads changes until ctx ends. It never waits for another node.
func (k *Keeper) Run(ctx context.Context) {
	look := k.opt.Clock.NewAlignedTicker(lookEvery)
	defer look.Stop()
	out := newCalls(k)
	defer out.wg.Wait()
	asked := k.opt.Clock.Now()
	for {
		changed := false
		select {
		case <-ctx.Done():
			return
		case <-k.wake:
			changed = true
		case <-look.C:
		}
		due := k.opt.Clock.Since(asked) >= askEvery
		if due {
			asked = k.opt.Clock.Now()
		}
		if !k.opt.On() {
			if changed {
				k.recordWhileOff()
			}
			continue
		}
		if news := k.settle(changed || due); news != nil {
			out.tellAll(ctx, news)
		} else if due {
			out.askNext(ctx)
		}
	}
}

// recordWhileOff keeps changes in the table, which is shared once the node is switched on.
func (k *Keeper) recordWhileOff() {
	me := k.opt.Me()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.record(me.ID)
	k.news = nil
}

// settle records what has changed here. It returns the changes that other nodes must hear
// of, as a table with nothing else in it, or nil.
func (k *Keeper) settle(look bool) (news *Table) {
	me := k.opt.Me()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.table.Cluster != me.Cluster {
		k.record(me.ID)
		if me.Cluster == 0 || !me.Member {
			// The node has left its cluster or has just joined one, so changes made
			// elsewhere do not concern it.
			k.table, k.news = &Table{}, nil
		}
		k.table.Cluster, look = me.Cluster, true
	}
	if look {
		k.record(me.ID)
		k.take()
		k.keep()
	}
	if news, k.news = k.news, nil; news != nil {
		news.Cluster = k.table.Cluster
	}
	return news
}

// keep updates the text of the table and saves it. The caller holds mu.
func (k *Keeper) keep() {
	text := k.table.String()
	if text == k.text && !k.unsaved {
		return
	}
	k.text, k.sum = text, sum(text)
	err := k.opt.Save(text)
	if err != nil && !k.unsaved {
		k.opt.Log.Warn("Cannot save the file of shared users and functions", "err", err)
	}
	k.unsaved = err != nil
}

// merge takes over what another node knows better.
func (k *Keeper) merge(text string) error {
	t, err := Parse(text)
	if err != nil {
		return err
	}
	me := k.opt.Me()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.record(me.ID) // first, because changes made here were made without knowledge of t
	if t.Cluster == k.table.Cluster {
		k.table.Merge(t)
	}
	k.take()
	k.keep()
	if k.news != nil {
		k.kick()
	}
	return nil
}

func (k *Keeper) now() (text, sum string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.text, k.sum
}

func sum(text string) string {
	s := sha256.Sum256([]byte(text))
	return hex.EncodeToString(s[:])
}

// Spec returns ACL SYNC. Without arguments it makes everything on this node count as
// changed now. Nodes send the checksum of their table, and also the table if the other node
// lacks something.
func (k *Keeper) Spec() *command.Spec {
	return &command.Spec{Name: "sync", Group: command.Server, Since: "7.2.4", Arity: -2, Complexity: "O(N), N being the number of users, functions and settings.",
		Summary: "Copies the users, functions and shared settings of this node to all nodes of the cluster.", Syntax: "[sum [table]]",
		Flags: command.Session | command.Admin | command.NoScript | command.NoMulti | command.Stale | command.SkipMonitor | command.SkipSlowlog, Run: k.sync}
}

func (k *Keeper) sync(c *command.Ctx) {
	switch {
	case k == nil || !k.opt.On():
		c.Error("ERR The nodes of this cluster share no users (cluster-acl-sync)")
	case len(c.Argv) == 2:
		k.giveAll()
		c.OK()
	case len(c.Argv) > 4:
		c.SubSyntax()
	default:
		reply, err := k.answer(string(c.Arg(2)), c.Argv[3:])
		if err != nil {
			c.Error("ERR " + err.Error())
			return
		}
		c.BulkString(reply)
	}
}

// answer merges the tables that another node has sent. Then it returns this node's table,
// or "" if the other's has the same checksum, theirs.
func (k *Keeper) answer(theirs string, table [][]byte) (string, error) {
	for _, text := range table {
		if err := k.merge(string(text)); err != nil {
			return "", err
		}
	}
	if text, mine := k.now(); mine != theirs {
		return text, nil
	}
	return "", nil
}

// giveAll makes everything on this node count as changed now.
func (k *Keeper) giveAll() {
	me := k.opt.Me()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.record(me.ID)
	now := k.opt.Clock.Now()
	for _, p := range k.opt.Parts {
		things, ok := p.Now()
		if !ok {
			continue
		}
		for name, text := range things {
			k.put(p.full(name), Entry{Version: k.table.next(p.full(name), me.ID, now), Text: text})
		}
	}
	k.keep()
	k.kick()
}

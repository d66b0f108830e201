package shared

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/moment"
	"github.com/skeindb/skein/internal/command"
)

// Part is one kind of shared things, such as users.
type Part struct {
	Name string // "user": begins what the table calls them
	// Now returns the things that exist, by name. If ok is false, this node can neither
	// change nor take over anything at the moment.
	Now func() (things map[string]string, ok bool)
	// Take replaces a thing with what another node has made of it, and returns its text.
	Take func(name string, e Entry) (now string, err error)
	// Chosen is set if a thing that appears or disappears has only been selected or
	// deselected for sharing, not made or deleted.
	Chosen bool

	was map[string]string // result of Now as last seen or taken; nil after ok was false
}

// ErrLater is returned by Part.Take if the change cannot be made now. It is tried again
// within a second.
var ErrLater = errors.New("shared: the change has to wait")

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
	Clock *moment.Clock // nil: the system's
	Parts []*Part
}

// Keeper does a node's part in keeping things the same. Run needs a goroutine. Everything
// else may be called on any goroutine that holds no slot lock.
type Keeper struct {
	opt    Options
	change chan struct{} // capacity 1: many changes are one reason to look

	mu    sync.Mutex // held while things are taken, so no other lock may be held when locking it
	table *Table
	text  string            // of table
	sum   string            // of text
	tried map[string]Entry  // what was taken from the table, or could not be
	news  *Table            // changes made here that other nodes have not been told of; may be nil
	turn  int               // index of the peer to be asked next
	fault map[string]string // by id: why a peer could not be asked last time
}

// How often a node checks whether it belongs to another cluster, and asks another node.
const (
	lookEvery = 100 * time.Millisecond
	askEvery  = time.Second
)

// tellAtOnce is how many nodes are told of a change at the same time.
const tellAtOnce = 16

// New returns a keeper with the table that the last process stored.
func New(o Options) *Keeper {
	if o.Clock == nil {
		o.Clock = new(moment.Clock)
	}
	k := &Keeper{opt: o, change: make(chan struct{}, 1), table: &Table{}, tried: map[string]Entry{}, fault: map[string]string{}}
	text, err := o.Load()
	if err == nil && text != "" {
		var t *Table
		if t, err = Parse(text); err == nil {
			k.table = t
		}
	}
	if err != nil {
		o.Log.Warn("Users and functions of the cluster cannot be read: they come from the other nodes", "err", err)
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
	k.look("")
	if k.opt.On() {
		k.take()
	}
}

// Changed says that something may have been changed here. It returns at once.
func (k *Keeper) Changed() {
	select {
	case k.change <- struct{}{}:
	default:
	}
}

// Run spreads changes until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	look := k.opt.Clock.NewTicker(lookEvery)
	defer look.Stop()
	asked := k.opt.Clock.Now()
	for {
		changed := false
		select {
		case <-ctx.Done():
			return
		case <-k.change:
			changed = true
		case <-look.C:
		}
		due := k.opt.Clock.Since(asked) >= askEvery
		if due {
			asked = k.opt.Clock.Now()
		}
		if !k.opt.On() {
			continue
		}
		news := k.settle(changed || due)
		if news == "" && !due {
			continue
		}
		peers := k.opt.Peers()
		if news == "" && len(peers) > 0 {
			k.turn++
			peers = peers[k.turn%len(peers):][:1]
		}
		var wg sync.WaitGroup
		room := make(chan struct{}, tellAtOnce)
		for _, p := range peers {
			room <- struct{}{}
			wg.Go(func() {
				k.agree(ctx, p, news)
				<-room
			})
		}
		wg.Wait()
	}
}

// settle records what has changed here. It returns the changes that other nodes must hear
// of, as a table with nothing else in it, or "".
func (k *Keeper) settle(look bool) (news string) {
	me := k.opt.Me()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.table.Cluster != me.Cluster {
		k.look(me.ID)
		if me.Cluster == 0 || !me.Member {
			// The node has left its cluster or has just joined one, so changes made
			// elsewhere do not concern it.
			k.table, k.news = &Table{}, nil
		}
		k.table.Cluster, look = me.Cluster, true
	}
	if look {
		k.look(me.ID)
		k.take()
		k.keep()
	}
	if k.news != nil {
		k.news.Cluster = k.table.Cluster
		news, k.news = k.news.String(), nil
	}
	return news
}

// look finds what was changed here since the last time. If node is empty, nothing counts as
// changed. The caller holds mu.
func (k *Keeper) look(node string) {
	for _, p := range k.opt.Parts {
		now, ok := p.Now()
		if !ok || p.was == nil || node == "" {
			for name := range k.tried {
				if strings.HasPrefix(name, p.Name+" ") {
					delete(k.tried, name)
				}
			}
			if p.was = nil; ok {
				p.was = now
			}
			continue
		}
		put := func(name string, e Entry) {
			e.Version = k.table.next(node, k.opt.Clock.Now())
			k.changed(p.Name+" "+name, e)
		}
		for name, text := range now {
			if old, had := p.was[name]; had && old != text || !had && !p.Chosen {
				put(name, Entry{Text: text})
			}
		}
		for name := range p.was {
			if _, has := now[name]; !has && !p.Chosen {
				put(name, Entry{Gone: true})
			}
		}
		p.was = now
	}
	k.table.forget()
}

// changed records a change that was made here.
func (k *Keeper) changed(name string, e Entry) {
	k.table.put(name, e)
	if k.news == nil {
		k.news = &Table{}
	}
	k.news.put(name, e)
}

// take changes things here to what the table says. The caller holds mu.
func (k *Keeper) take() {
	for _, p := range k.opt.Parts {
		if p.was == nil {
			continue
		}
		for full, e := range k.table.Entries {
			name, mine := strings.CutPrefix(full, p.Name+" ")
			text, has := p.was[name]
			if !mine || has != e.Gone && text == e.Text || p.Chosen && !has || k.tried[full] == e {
				continue
			}
			k.tried[full] = e
			now, err := p.Take(name, e)
			switch {
			case errors.Is(err, ErrLater):
				delete(k.tried, full)
			case err != nil:
				k.opt.Log.Warn("What another node has changed cannot be taken over", "what", full, "node", e.Node, "err", err)
			case e.Gone:
				delete(p.was, name)
			default:
				p.was[name] = now
			}
		}
	}
}

// keep updates the text of the table and saves it. The caller holds mu.
func (k *Keeper) keep() {
	text := k.table.String()
	if text == k.text {
		return
	}
	k.text, k.sum = text, sum(text)
	if err := k.opt.Save(text); err != nil {
		k.opt.Log.Warn("Users and functions of the cluster cannot be saved", "err", err)
	}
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
	k.look(me.ID) // first, because changes made here may be newer
	if t.Cluster == k.table.Cluster {
		k.table.Merge(t)
	}
	k.take()
	k.keep()
	if k.news != nil {
		k.Changed()
	}
	return nil
}

func (k *Keeper) now() (text, sum string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.text, k.sum
}

// agree makes this node's table and a peer's the same. It sends the news, if there is any,
// and usually that is enough. If the tables still differ, the peer replies with its own,
// and gets this node's if it lacks something.
func (k *Keeper) agree(ctx context.Context, p Peer, news string) {
	_, mine := k.now()
	args := []string{"ACL", "SYNC", mine}
	if news != "" {
		args = append(args, news)
	}
	theirs, err := p.Ask(ctx, args...)
	if err == nil && theirs != "" {
		err = k.merge(theirs)
		if text, mine := k.now(); err == nil && text != theirs {
			_, err = p.Ask(ctx, "ACL", "SYNC", mine, text)
		}
	}
	if ctx.Err() != nil {
		return
	}
	why := ""
	if err != nil { // only the last part of the text: before it there may be a port, which differs each time
		why = err.Error()
		why = why[strings.LastIndex(why, ": ")+1:]
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.fault[p.ID] == why {
		return
	}
	if k.fault[p.ID] = why; err != nil {
		k.opt.Log.Warn("A node cannot be asked about the users of the cluster", "node", p.ID, "err", err)
		return
	}
	delete(k.fault, p.ID)
	k.opt.Log.Info("A node can be asked about the users of the cluster again", "node", p.ID)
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
		Summary: "Gives the users, functions and chosen settings of this node to all nodes of the cluster.", Syntax: "[sum [table]]",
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
	k.look(me.ID)
	v := k.table.next(me.ID, k.opt.Clock.Now())
	for _, p := range k.opt.Parts {
		for name, text := range p.was {
			k.changed(p.Name+" "+name, Entry{Version: v, Text: text})
		}
	}
	k.keep()
	k.Changed()
}

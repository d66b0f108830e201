package fault

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
)

// operatorPatience is how long the operator waits for a reply or a result before giving up.
const operatorPatience = 8 * time.Second

// enqueue hands an action to the operator. A fault may make it fail, which is only noted.
func (r *run) enqueue(subject string, action func() error) {
	r.pending++
	do := func() {
		if err := action(); err != nil {
			r.note(subject, "the operator gives up: %v", err)
			if r.NoFaults {
				r.fail(checkOverload, "an operator's job at %s fails: %v", subject, err)
			}
		}
		r.pending--
		r.stepAt = r.now()
	}
	if r.concurrent {
		go do()
		return
	}
	if r.actions = append(r.actions, do); len(r.actions) == 1 {
		go func() {
			for ; len(r.actions) > 0; r.actions = r.actions[1:] {
				r.actions[0]()
			}
		}()
	}
}

// command sends one command as the operator. An error reply is returned as a resp.ReplyError.
func (r *run) command(n *node, args ...string) (resp.Reply, error) {
	replies, err := r.commands(n, args)
	if err != nil {
		return resp.Reply{}, err
	}
	return replies[0], replies[0].Err()
}

// commands sends a pipeline as the operator.
func (r *run) commands(n *node, pipeline ...[]string) ([]resp.Reply, error) {
	c := n.console
	if n.console = nil; c == nil || c.server != n.process {
		var err error
		if c, err = r.connect(n); err != nil {
			return nil, err
		}
	}
	replies, err := c.exchange(r.patience(), pipeline...)
	if err != nil || n.console != nil {
		c.Close()
	} else {
		n.console = c
	}
	return replies, err
}

// inDatabase sends a command about a group's keys as the operator, after ASKING.
func (r *run) inDatabase(n *node, g *group, args ...string) (resp.Reply, error) {
	replies, err := r.commands(n, []string{"SELECT", strconv.Itoa(g.db)}, []string{"ASKING"}, args)
	if err != nil {
		return resp.Reply{}, err
	}
	return replies[2], replies[2].Err()
}

func (r *run) shutdown(n *node, args []string) {
	if !n.up() {
		return
	}
	if slices.Contains(args, "failover") {
		for _, replica := range r.replicasOf(n) {
			replica.order = order{orderGraceful, r.now(), time.Duration(n.cfg.ShutdownTimeout.Get()) * time.Second}
		}
	}
	n.stop.askedAt = cmp.Or(n.stop.askedAt, r.now())
	n.noSave = slices.Contains(args, "nosave")
	go func() {
		if c, err := r.connect(n); err == nil {
			c.exchange(time.Minute, append([]string{"SHUTDOWN"}, args...))
			c.Close()
		}
	}()
}

// restartInTurn restarts a node and waits until the cluster has taken it back.
func (r *run) restartInTurn(n *node, args []string) error {
	if !n.running() {
		return errors.New("the node is not running")
	}
	old := n.process
	r.shutdown(n, args)
	n.restart = true
	if !r.await(r.patience(), func() bool { return n.process != old && r.settled() }) {
		return errors.New("the cluster has not settled after the restart")
	}
	return nil
}

// failoverShard promotes n, or its first replica if n is a primary.
func (r *run) failoverShard(n *node, args []string) error {
	if replicas := r.replicasOf(n); len(replicas) > 0 {
		n = replicas[0]
	}
	return r.failover(n, strings.Join(args, ""))
}

func (r *run) failover(n *node, mode string) error {
	command, kind := []string{"CLUSTER", "FAILOVER"}, orderGraceful
	if mode != "" {
		command, kind = append(command, mode), orderForced
	}
	if r.ordered(n) && n.order.kind == orderForced {
		kind = orderForced // the earlier order may still take effect
	}
	n.order = order{kind: kind, at: r.now()}
	var contested []*group
	if mode == "takeover" {
		r.tookOver = true
		for _, g := range r.groups {
			if slices.Contains(g.shards, n.shard) && g.contestedAt == never {
				g.contestedAt, contested = r.now(), append(contested, g)
			}
		}
	}
	r.note(n.name, "gets %s", strings.ToUpper(strings.Join(command, " ")))
	_, err := r.command(n, command...)
	if errors.As(err, new(resp.ReplyError)) { // a refused TAKEOVER excuses nothing
		for _, g := range contested {
			g.contestedAt = never
		}
	}
	return err
}

// configure sends CONFIG SET. With persist it also changes the configuration file.
func (r *run) configure(n *node, args []string, persist bool) error {
	if persist {
		n.edit(args[0], args[1:])
	}
	if !n.up() {
		return nil
	}
	p := n.process
	p.changedAt = r.now()
	_, err := r.command(n, "CONFIG", "SET", args[0], strings.Trim(strings.Join(args[1:], " "), `"`))
	p.changedAt = r.now()
	return err
}

func (r *run) save(n *node, _ []string) error {
	had, p, began := n.has, n.process, r.now()
	_, err := r.command(n, "SAVE")
	if err == nil && p == n.process && r.layoutAt < began {
		n.rdb = had
	}
	return err
}

// changingLayout records a change of members, shards or slots; the caller defers the result.
func (r *run) changingLayout() (done func()) {
	r.layoutAt = r.now()
	return func() { r.layoutAt = r.now() }
}

// add starts a new node and joins it to the cluster: as an empty primary, or as a replica in
// the shard of the node that args names.
func (r *run) add(name string, args []string) error {
	if r.node(name) != nil {
		return errors.New("the node exists")
	}
	n := r.addNode(name)
	r.start(n)
	time.Sleep(100 * time.Millisecond)
	if err := r.join(n); err != nil || len(args) == 0 {
		return err
	}
	return r.replicate(n, args)
}

// join introduces a node to all members.
func (r *run) join(n *node) error {
	defer r.changingLayout()()
	for _, other := range r.members() {
		if _, err := r.command(n, "CLUSTER", "MEET", other.ip, clientPortText); err != nil {
			return err
		}
		n.member = true
	}
	if !r.await(r.patience(), func() bool { return r.knownToAll(n) }) {
		return errors.New("not all nodes know the new one")
	}
	return nil
}

// replicate makes n a replica in the shard of the node that args names. It leaves a shard's last
// replica in place if that shard's primary is not running.
func (r *run) replicate(n *node, args []string) error {
	defer r.changingLayout()()
	primary, old := r.primaryOf(r.node(args[0])), r.primaryOf(n)
	if r.isWitness(n) || r.isWitness(primary) {
		return errors.New("a witness holds no data")
	}
	if primary == nil || old == nil || !old.running() || !primary.running() || !n.running() {
		return errors.New("a node of either shard is not running")
	}
	_, err := r.command(n, "CLUSTER", "REPLICATE", primary.id.String())
	return err
}

// remove takes a node out of a settled cluster. If it is a primary, its slots and replicas go
// to another shard first.
func (r *run) remove(n *node, _ []string) error {
	if !n.member || !r.await(r.patience(), r.settled) {
		return errors.New("the cluster has not settled")
	}
	defer r.changingLayout()()
	if !r.awaitVoters() {
		return errors.New("the voters have not settled")
	}
	if !n.replica() {
		i := slices.IndexFunc(r.groups[:], func(g *group) bool { return g.owner != n })
		if i < 0 {
			return errors.New("it is the last shard")
		}
		successor, replicas := r.groups[i].owner, r.replicasOf(n)
		if !n.state.View.Mine.Empty() {
			if err := r.moveSlots(byMigrateSlots, n, successor, 0, model.SlotCount-1); err != nil {
				return err
			}
		}
		for _, replica := range replicas {
			if err := r.replicate(replica, []string{successor.name}); err != nil {
				return err
			}
		}
	}
	if !r.await(r.patience(), r.settled) || !r.awaitVoters() || !n.state.View.Mine.Empty() || len(r.replicasOf(n)) > 0 {
		return errors.New("the node is still in use")
	}
	if !n.replica() && slices.ContainsFunc(r.groups[:], func(g *group) bool { return g.move.open() && g.other == n }) {
		return errors.New("the node has an open slot") // skein cluster remove refuses too
	}
	r.note(n.name, "is removed")
	r.retire(n)
	r.forget(n.id)
	return nil
}

func (r *run) forget(id model.NodeID) {
	for _, n := range r.members() {
		if n.running() {
			r.command(n, "CLUSTER", "FORGET", id.String())
		}
	}
}

// replace adds a new node to n's shard, makes it the primary if n is, and removes n.
func (r *run) replace(n *node, args []string) error {
	if err := r.add(args[0], []string{n.name}); err != nil {
		return err
	}
	successor := r.node(args[0])
	if !r.await(r.patience(), func() bool { return successor.replica() && r.settled() }) {
		return errors.New("the new node is not in sync")
	}
	if !n.replica() {
		if err := r.failover(successor, ""); err != nil {
			return err
		}
		if !r.await(r.patience(), n.replica) {
			return errors.New("the new node has not taken over")
		}
	}
	return r.remove(n, nil)
}

package clusteradmin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/dbrule"
	"github.com/skeindb/skein/internal/tools/health"
)

func (t *tool) unshardCommand() *cobra.Command {
	var to, policy string
	var undo bool
	cmd := &cobra.Command{
		Use:   "unshard [flags] HOST:PORT DB",
		Short: "Keep all keys of a database together on one shard",
		Long: `Put all keys of a database into one slot, and so on one shard. Clients of
the proxy port can then use any of its keys together, as on a standalone server.

While the cluster has one shard, the database may have keys and clients. With
several shards it must be empty: use "skein import" to copy another database into it.

DB is 1 or higher. If the cluster has fewer databases, they are added, up to number 15.
All nodes must be running. Until you undo the change, Redis and Valkey can neither hold
the cluster's data nor read its files.`,
		Example: `  skein cluster unshard 10.0.0.1:6379 1
  skein cluster unshard --maxmemory-policy noeviction 10.0.0.1:6379 2
  skein cluster unshard --undo 10.0.0.1:6379 1`,
		Args: cmdline.Args(2, 2),
		RunE: t.action(func(args []string) error {
			db, err := strconv.Atoi(args[1])
			if err != nil || db < 1 {
				return fmt.Errorf("%q is not a database from 1 on. Database 0 is always sharded: unshard another one, and copy the keys there with %s", args[1], t.suggest("skein import"))
			}
			if _, err := config.ParseEvictionPolicy(policy); err != nil && policy != "" {
				return fmt.Errorf("--maxmemory-policy %q: %w", policy, err)
			}
			return t.unshard(client.Addr(args[0]), db, to, policy, undo)
		}),
	}
	cmd.Flags().StringVar(&to, "to", "", "the primary `NODE` that gets the database (default: the one with the fewest unsharded databases)")
	cmd.Flags().BoolVar(&undo, "undo", false, "spread the database over all shards again; it must be empty")
	cmd.Flags().StringVar(&policy, "maxmemory-policy", "", "give the database its own eviction `policy` on all nodes, such as noeviction for a queue")
	cmd.MarkFlagsMutuallyExclusive("maxmemory-policy", "undo")
	cmd.MarkFlagsMutuallyExclusive("to", "undo")
	return cmd
}

func (t *tool) unshard(seed string, db int, to, policy string, undo bool) error {
	p, err := t.look(seed)
	if err != nil {
		return err
	}
	c, done := dbrule.Cluster{Do: t.do, Flags: client.Flags(t.user, t.tls), Live: !undo && p.SoleOwner() != nil}, true
	for _, n := range p.Nodes {
		if !n.Up {
			return fmt.Errorf("%s does not answer (%s), and may have keys in database %d. Start, replace or remove it first", n.Addr, n.Error, db)
		}
		_, pinned := n.Pins()[db]
		c.Nodes, done = append(c.Nodes, n.Addr), done && pinned != undo
	}
	if done && undo {
		fmt.Fprintf(t.out, "Database %d is already sharded.\n", db)
		return nil
	} else if done {
		fmt.Fprintf(t.out, "Database %d is already unsharded. To move it, use %s.\n", db, t.suggest("skein cluster move", "--database"))
		return t.confirmWithPolicy(p, db, int(p.Pins()[db]), policy, false)
	}
	if err := c.Check(); err != nil {
		return err
	}
	if i := slices.IndexFunc(p.Nodes, func(n *health.Node) bool { return !n.Replica && n.KeysIn(db) > 0 }); i >= 0 && !c.Live && !undo {
		return fmt.Errorf("%s: Database %d has keys, and the cluster has several shards. Unshard an empty database, and copy the keys there with %s", p.Nodes[i].Addr, db, t.suggest("skein import"))
	}
	slot, result := dbrule.Sharded, "sharded"
	if undo {
		fmt.Fprintf(t.out, "Spread the keys of database %d over all shards\n", db)
	} else {
		if slot, err = slotForDatabase(p, to); err != nil {
			return err
		}
		fmt.Fprintf(t.out, "Keep all keys of database %d in slot %d, on %s\n", db, slot, p.Owner(slot).Addr)
		result = "unsharded"
	}
	if err := t.confirmWithPolicy(p, db, slot, policy, true); err != nil {
		return err
	}
	if err := c.Set(t.ctx, db, slot); err != nil {
		return err
	}
	fmt.Fprintf(t.out, "Database %d is %s.\n", db, result)
	return nil
}

// slotForDatabase chooses a slot of the node with the given name, or of any primary.
func slotForDatabase(p *health.Picture, name string) (int, error) {
	nodes, owned := primaries(p)
	if name != "" {
		n, err := node(p, name)
		if err != nil {
			return 0, err
		}
		nodes = []*health.Node{n}
	}
	var shards [][]int
	for _, n := range nodes {
		shards = append(shards, owned[n])
	}
	slot, ok := dbrule.ChooseSlot(shards, p.Pins())
	if !ok {
		return 0, errors.New("the database needs a primary with a slot that holds no other unsharded database")
	}
	return slot, nil
}

// moveDatabase moves the slot of an unsharded database.
func (t *tool) moveDatabase(seed string, db int, to string) error {
	p, err := t.lookBeforeMove(seed)
	if err != nil {
		return err
	}
	slot, pinned := p.Pins()[db]
	owner := p.Owner(int(slot))
	switch target, _ := node(p, to); {
	case to == "":
		return errors.New("--to is required")
	case !pinned:
		return fmt.Errorf("database %d is not unsharded", db)
	case owner == nil:
		return fmt.Errorf("slot %d of database %d has no owner; run %s", slot, db, t.suggest("skein cluster fix"))
	case target == owner:
		fmt.Fprintf(t.out, "Database %d is already on %s.\n", db, owner.Addr)
		return nil
	}
	t.spareDatabases = true
	return t.move(seed, owner.ID, to, fmt.Sprintf("%d-%[1]d", slot))
}

// checkKnowsDatabases returns an error if the cluster has unsharded databases, and a node does not support them.
func (t *tool) checkKnowsDatabases(p *health.Picture, addr string) error {
	if len(p.Pins()) == 0 {
		return nil
	}
	return dbrule.Cluster{Nodes: []string{addr}, Do: t.do}.Check()
}

// awaitRules waits until the target of a transfer has confirmed the unsharded databases to its source.
func (t *tool) awaitRules(p *health.Picture, m transfer) error {
	if len(p.Pins()) == 0 {
		return nil
	}
	return t.await(m.to.Addr+" to learn the unsharded databases", func() string {
		if _, err := t.do(m.from.Addr, "CLUSTER", "UNSHARD", "CHECK", m.to.ID); err != nil {
			return err.Error()
		}
		return ""
	})
}

// describeDatabases adds the unsharded databases that a transfer takes along to the plan.
func (t *tool) describeDatabases(p *health.Picture, m transfer) {
	pins := p.Pins()
	for _, db := range pins.DBs() {
		if slices.Contains(m.slots, int(pins[db])) {
			fmt.Fprintf(t.out, "  including all of the unsharded database %d\n", db)
		}
	}
}

// keepDatabases reorders each node's slots so that level takes those of unsharded databases last.
func keepDatabases(p *health.Picture, owned map[*health.Node][]int) {
	for _, pin := range p.Pins() {
		for _, slots := range owned {
			if i := slices.Index(slots, int(pin)); i > 0 {
				copy(slots[1:], slots[:i])
				slots[0] = int(pin)
			}
		}
	}
}

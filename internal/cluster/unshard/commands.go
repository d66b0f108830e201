package unshard

import (
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// holdTime is how long a database stays closed if the program that changes its rule goes away.
const holdTime = time.Minute

// Spec returns the subcommand of CLUSTER. k is nil in standalone mode.
//
//	HOLD db                closes an empty database, and replies with the version for its next rule
//	PREPARE db             likewise on one shard, but the database stays open and may have keys
//	RELEASE db             ends either
//	SET db version slot    gives a held database its rule; the slot -1 makes it sharded
//	CHECK node-id          fails unless slots may move to that node
func Spec(k *Keeper) *command.Spec {
	return &command.Spec{Name: "unshard", Group: command.Cluster, Since: "8.0.0", Arity: -4,
		Flags:      command.Session | command.Admin | command.NoScript | command.NoMulti | command.Stale | command.Internal,
		Complexity: "O(N) with the databases.", Summary: "Used by skein cluster unshard to make a database unsharded, or sharded again, on one node.",
		Run: command.Audited(setsRule, func(c *command.Ctx) {
			if k == nil {
				c.Error(command.ErrNoCluster)
			} else if errText := k.run(c); errText != "" {
				c.Error(errText)
			}
		})}
}

// setsRule is the command.Shown of CLUSTER UNSHARD, whose other steps only prepare the change.
func setsRule(argv [][]byte) [][]byte {
	if command.Word(argv[2], "set") {
		return argv
	}
	return nil
}

func (k *Keeper) run(c *command.Ctx) (errText string) {
	is := func(form string, args int) bool { return command.Word(c.Arg(2), form) && len(c.Argv) == 3+args }
	if is("check", 1) {
		return k.check(c)
	}
	var numbers []int64
	for _, arg := range c.Argv[3:] {
		n, ok := command.ParseInt(arg)
		if !ok {
			return command.ErrNotInteger
		}
		numbers = append(numbers, n)
	}
	db, most := int(numbers[0]), k.o.Engine.Store.MaxDBs()
	if db < 1 || db >= most {
		return fmt.Sprintf("ERR The database must be one of 1 to %d. For more, raise cluster-databases", most-1)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.learn(k.o.View())
	switch {
	case is("hold", 1), is("prepare", 1):
		begin := k.hold
		if is("prepare", 1) {
			begin = k.prepare
		}
		if errText = begin(db); errText == "" {
			c.Int(max(k.rules.byDB[db].version, adoptedVersion) + 1)
		}
		return errText
	case is("release", 1):
		k.release(db)
	case is("set", 3):
		errText = k.set(db, rule{numbers[1], int(numbers[2])})
	default:
		errText = command.ErrSyntax
	}
	if errText == "" {
		c.OK()
	}
	return errText
}

func (k *Keeper) check(c *command.Ctx) (errText string) {
	for _, n := range k.o.View().Nodes {
		if n.ID.String() == string(c.Arg(3)) {
			if errText = k.MayMove(n); errText == "" {
				c.OK()
			}
			return errText
		}
	}
	return "ERR Unknown node " + command.Clean(c.Arg(3), 128)
}

func (k *Keeper) hold(db int) (errText string) {
	e := k.o.Engine
	hasKeys := fmt.Sprintf("ERR Database %d has keys", db)
	if e.Store.Reach(db); !e.Store.DB(db).Empty() {
		return hasKeys
	}
	k.held[db] = k.o.Clock.Now().Add(holdTime)
	k.demand()
	if !e.Store.LockGlobalUnless(e.ScriptBusy) { // commands that were admitted before have then ended
		k.release(db)
		return e.Env.BusyError()
	}
	e.Store.UnlockGlobal()
	switch open := k.firstOpen(k.o.View()); {
	case !e.Store.DB(db).Empty():
		errText = hasKeys
	case k.o.Moving():
		errText = "ERR Slots are being migrated"
	case open >= 0:
		errText = fmt.Sprintf("ERR Slots are being migrated. If slot %d stays open, run skein cluster fix", open)
	default:
		return ""
	}
	k.release(db)
	return errText
}

func (k *Keeper) release(db int) {
	if _, held := k.held[db]; held {
		k.held[db] = time.Time{}
	}
	delete(k.prepared, db)
	k.demand()
}

func (k *Keeper) set(db int, r rule) (errText string) {
	switch k.demand(); {
	case !r.valid():
		return command.ErrSyntax
	case r == k.rules.byDB[db]: // it has come over the bus
	case k.held[db].IsZero() && (k.prepared[db].IsZero() || r.pin == store.NoPin) || !r.replaces(k.rules.byDB[db]):
		return fmt.Sprintf("ERR Database %d is not held, or has a newer rule", db)
	}
	err := k.take(db, r)
	if k.apply(); err != nil {
		return "ERR The rule is in force, but cannot be saved: " + err.Error()
	}
	return ""
}

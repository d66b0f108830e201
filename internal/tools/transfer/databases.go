package transfer

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/dbrule"
	"github.com/skeindb/skein/internal/tools/keysize"
)

// Database is a database of the source.
type Database struct {
	Unsharded bool
	Keys      int64
	// Bytes is the memory of the keys, by the slot of their names.
	Bytes          map[int]int64
	largest        map[int]keysize.Size // of the known keys, by slot
	ExpiringBytes  int64                // of those with a TTL
	UnmovableBytes int64                // of those, what would stay in memory with maxdisk, at least
	IndexBytes     int64                // as at the source
	KnownSaving    int64                // what string-compression saved at the source, at least

	strings, records compressible // records are those of all other types
}

// Database returns a database, and adds it if it is new.
func (c *Contents) Database(db int) *Database {
	if c.Databases == nil {
		c.Databases = map[int]*Database{}
	}
	if c.Databases[db] == nil {
		c.Databases[db] = &Database{Bytes: map[int]int64{}}
	}
	return c.Databases[db]
}

// AddKey counts one key.
func (d *Database) AddKey(slot int, size keysize.Size) {
	d.Bytes[slot] += size.Memory
	d.NoteSize(slot, size)
}

// NoteSize records the size of a key whose bytes are counted otherwise.
func (d *Database) NoteSize(slot int, size keysize.Size) {
	if d.largest == nil {
		d.largest = map[int]keysize.Size{}
	}
	d.largest[slot] = d.largest[slot].Max(size)
}

// addedDBs is how many databases a Skein cluster can have without a restart.
const addedDBs = 16

func (t *Target) rules() dbrule.Cluster {
	return dbrule.Cluster{Nodes: t.Nodes, Do: t.Ask, Flags: t.Login.Flags}
}

// checkUnshard returns an error unless the nodes can unshard a database, and the user may ask for that.
func (t *Target) checkUnshard() error {
	if err := t.rules().Check(); err != nil {
		return err
	} else if _, err := t.askFirst("CLUSTER", "UNSHARD", "RELEASE", "-1"); client.HasCode(err, "NOPERM") { // no database has that number
		return err
	}
	return nil
}

// planRules decides which databases become unsharded. planMemory then chooses their shards.
func (p *Plan) planRules() error {
	t, check := p.t, sync.OnceValue(p.t.checkUnshard)
	for _, db := range slices.Sorted(maps.Keys(p.from.Databases)) {
		if _, pinned := t.Pins[db]; pinned || !t.Cluster || !p.from.Databases[db].Unsharded {
			continue
		}
		const staysSharded = "database %d is unsharded in the source, but will be sharded, because %v"
		switch err := check(); {
		case db == 0:
			note(&p.Warnings, "the keys are unsharded in the source, but database 0 is always sharded")
		case t.Keys()[db] > 0 && !p.o.Flush:
			note(&p.Warnings, staysSharded, db, "the target has keys in it")
		case errors.Is(err, dbrule.ErrUnsupported), p.o.MayShard && client.HasCode(err, "NOPERM"):
			note(&p.Warnings, staysSharded, db, err)
		case err != nil:
			return fmt.Errorf("database %d is to be unsharded: %w", db, err)
		case t.incomplete:
			return fmt.Errorf("database %d is to be unsharded, which needs all nodes of the target to be running", db)
		case t.Keys()[db] > 0 && t.slotsMove(): // some shards would be emptied before one refuses
			return fmt.Errorf("database %d is to be unsharded, which is not possible while slots move. Wait for the move, or end it with %s", db, client.Suggest("skein cluster fix", p.t.Login.Flags))
		default:
			p.unshard = append(p.unshard, db)
		}
	}
	return nil
}

// slotsMove reports whether a primary shows a slot migration of any kind.
func (t *Target) slotsMove() bool {
	return slices.ContainsFunc(t.Primaries, func(p Primary) bool {
		v, _ := t.Ask(p.Addr, "CLUSTER", "NODES")
		table, err := client.ParseTable(v.Text())
		open := err == nil && len(table.Myself().Importing)+len(table.Myself().Migrating) > 0
		return open || client.Number(p.Info, "slot_migration_active_exports")+client.Number(p.Info, "slot_migration_active_imports") > 0
	})
}

// planDatabases checks that the target has the databases, or will have them.
func (p *Plan) planDatabases() error {
	last := 0
	use := func(db int) {
		if !slices.Contains(p.unshard, db) || db >= addedDBs {
			last = max(last, db)
		}
	}
	for db, d := range p.from.Databases {
		if d.Keys > 0 {
			use(db)
		}
	}
	for _, c := range p.indexCommands {
		use(c.db)
	}
	if last == 0 {
		return nil
	}
	err := p.t.OnPrimaries("SELECT", strconv.Itoa(last))
	advice := fmt.Sprintf("Start it with databases %d or more", last+1)
	if !client.Refused(err) {
		return err
	} else if p.t.Cluster {
		// The applications of a cluster already cope with shards. For others, the operator has to choose.
		if p.from.Cluster && last < addedDBs && p.t.raiseDatabases(0) == nil {
			p.databases = last + 1
			note(&p.Steps, "cluster-databases is raised to %d, for database %d", last+1, last)
			return nil
		}
		advice = fmt.Sprintf("Add each database with %s, which keeps its keys together, or set cluster-databases %d on all nodes, which shards them",
			client.Suggest("skein cluster unshard", p.t.Login.Flags), last+1)
	}
	return fmt.Errorf("the source has keys in database %d, which the target lacks: %w. %s. To copy only one database, name it in a URL: redis://HOST:PORT/DB", last, err, advice)
}

// raiseDatabases gives all nodes at least n databases. With 0, it only finds out whether that is allowed.
func (t *Target) raiseDatabases(n int) error {
	const name = "cluster-databases"
	for _, addr := range t.Nodes {
		v, err := t.Ask(addr, "CONFIG", "GET", name, "database-maxmemory-policy")
		if err == nil && len(v.Fields()) < 2 { // servers without the second directive accept only the present value
			err = errors.ErrUnsupported
		}
		if err == nil {
			_, err = t.Ask(addr, "CONFIG", "SET", name, fmt.Sprint(max(int64(n), client.Number(v.Fields(), name))))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Prepare gives the target its databases and their rules. With Options.Flush, it empties those that become unsharded.
func (p *Plan) Prepare() (err error) {
	if p.databases > 0 {
		err = p.t.raiseDatabases(p.databases)
	}
	for i := 0; i < len(p.unshard) && err == nil; i++ {
		db, rules := p.unshard[i], p.t.rules()
		if p.o.Flush {
			rules.Hold = func(addr string, args ...string) (resp.Reply, error) { return p.t.afterFlush(db, addr, args) }
		}
		err = rules.Set(p.t.ctx, db, int(p.Pins[db]))
	}
	return err
}

// afterFlush sends a command that needs an empty database. Clients may keep writing to it,
// so a primary that refuses gets FLUSHDB and the command in one request.
func (t *Target) afterFlush(db int, addr string, args []string) (resp.Reply, error) {
	v, refusal := t.Ask(addr, args...)
	if !client.Refused(refusal) || !t.isPrimary(addr) {
		return v, refusal
	}
	c, err := t.Login.Open(t.ctx, addr)
	if err != nil {
		return v, err
	}
	defer c.Close()
	if _, err := c.Ask(client.ReplyTime, "SELECT", strconv.Itoa(db)); err != nil {
		return v, refusal
	}
	replies, err := c.Pipeline(client.ReplyTime, [][]string{{"FLUSHDB", "ASYNC"}, args})
	if err != nil || replies[1].Err() != nil {
		return v, refusal
	}
	return replies[1], nil
}

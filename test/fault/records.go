package fault

import (
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/testrecord"
)

// A record is a key of any type and size, whose content follows from its name. The ledger judges whether it
// should exist. If it does, it must be exactly what was written: no fault excuses a difference.
const recordPrefix = "key:record:"

// useRecords writes a record, or reads or deletes a recent one.
func (c *client) useRecords() {
	it, choice := c.pick(keySet), c.rnd.IntN(4)
	switch {
	case choice > 1 || it == nil || !isRecord(it.id):
		id := c.newID(recordPrefix)
		c.add(id, []string{keySet}, c.recordOf(id).Write(c.key(id))...)
	case choice == 1:
		w, reply, _ := c.send([][]string{c.recordOf(it.id).Kind.Read(c.key(it.id))})
		if w.is(acked) {
			c.checkRecord(w.node, c.g, it.id, reply)
		}
	default:
		c.removeItem(it, "DEL", c.key(it.id))
	}
}

func isRecord(id string) bool { return strings.HasPrefix(id, recordPrefix) }

func (r *run) recordOf(id string) testrecord.Record {
	n := uint64(number(strings.TrimPrefix(id, recordPrefix)))
	return testrecord.New(testrecord.KindOf(n), r.Seed<<32+n)
}

// auditRecords checks those of a group's keys that are records, at its owner.
func (r *run) auditRecords(g *group, keys []string) {
	ids := slices.DeleteFunc(slices.Clone(keys), func(id string) bool { return !isRecord(id) })
	if len(ids) == 0 {
		return
	}

	commands := [][]string{{"SELECT", strconv.Itoa(g.db)}}
	for _, id := range ids {
		commands = append(commands, r.recordOf(id).Kind.Read(g.tag+id))
	}
	replies, err := r.commands(g.owner, commands...)
	if err != nil {
		r.fail(checkServes, "%s does not serve the records of group %d after the cluster has recovered: %v", g.owner, g.index, err)
	}
	for i, id := range ids {
		r.checkRecord(g.owner, g, id, replies[i+1])
	}
}

func (r *run) checkRecord(n *node, g *group, id string, reply resp.Reply) {
	want := r.recordOf(id)
	missing := testrecord.Record{Kind: want.Kind}.Check(reply) == nil
	if err := want.Check(reply); err != nil && !missing {
		r.fail(checkData, "at %s, %v differs from what was written: %v", n, want.Kind.Read(g.tag+id), err)
	}
}

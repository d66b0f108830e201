package fanout

import (
	"errors"
	"maps"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/route"
)

// question is a search of some slots of one node:
//
//	CLUSTER SEARCHSHARD db slots <OWNER | ASKING | AGAIN> command [argument ...]
//
// slots is a bitmap of 2048 bytes. With ASKING, the node answers for the slots that it would serve after ASKING.
// AGAIN is OWNER for the last question about slots that move.
type question struct {
	db       int
	slots    *model.SlotSet
	asking   bool
	again    bool
	readOnly bool // a replica may answer; only for the node's own clients
	spec     *command.Spec
	argv     [][]byte
	request  peers.Request
}

// answer is the reply, an array of three elements:
//
//	the slots that the answer is for, as a bitmap
//	an array with each of these whose keys may also be on another node, followed by that node's ID
//	an array with each key, or null for a summary, followed by its data
type answer struct {
	served *model.SlotSet
	shared map[int]model.NodeID
	found  []command.Found
}

func (a *answer) add(b *answer) {
	for i, bits := range b.served {
		a.served[i] |= bits
	}
	maps.Copy(a.shared, b.shared)
	a.found = append(a.found, b.found...)
}

// Spec returns the subcommand of CLUSTER. s is nil in standalone mode.
func Spec(s *Shards) *command.Spec {
	return &command.Spec{Name: "searchshard", Group: command.Cluster, Since: "8.0.0", Arity: -6,
		Flags:      command.ReadOnly | command.OwnLocks | command.Admin | command.NoScript | command.NoMulti | command.Peers | command.Internal,
		Complexity: "That of the command that it runs.", Summary: "Used between nodes for commands that ask all shards, such as TS.MGET.",
		Run: func(c *command.Ctx) {
			switch {
			case s == nil:
				c.Error(command.ErrNoCluster)
			case !engine.SessionOf(c).Client.IsInternal():
				c.Error("ERR CLUSTER SEARCHSHARD is only allowed for internal clients")
			default:
				s.serve(c)
			}
		}}
}

func (q *question) args() []string {
	mode := "OWNER"
	if q.asking {
		mode = "ASKING"
	} else if q.again {
		mode = "AGAIN"
	}
	args := []string{"CLUSTER", "SEARCHSHARD", strconv.Itoa(q.db), string(q.slots[:]), mode, q.spec.Name}
	for _, arg := range q.argv[1:] {
		args = append(args, string(arg))
	}
	return args
}

func (s *Shards) serve(c *command.Ctx) {
	db, ok := command.ParseInt(c.Arg(2))
	q := question{db: int(db), slots: parseSlots(c.Arg(3)), asking: command.Word(c.Arg(4), "asking"), again: command.Word(c.Arg(4), "again"), argv: c.Argv[5:]}
	if q.spec = c.Env.Table.Written(q.argv); q.slots == nil || q.spec == nil || q.spec.Search == nil || !q.spec.ArityOK(len(q.argv)) {
		c.Error(command.ErrSyntax)
		return
	}
	if !ok || !c.DB.Store().Reach(int(db)) {
		c.Error(command.ErrDBIndex)
		return
	}
	var a answer
	errText := engine.SessionOf(c).AsCaller(func() (errText string) {
		a, errText = s.answer(c, &q)
		return errText
	})
	if errText != "" {
		c.Error(errText)
		return
	}
	c.Array(3)
	c.Bulk(a.served[:])
	c.Array(2 * len(a.shared))
	for slot, id := range a.shared {
		c.Int(int64(slot))
		c.BulkString(id.String())
	}
	c.Array(2 * len(a.found))
	for _, f := range a.found {
		if f.Summary {
			c.Null()
		} else {
			c.Bulk(f.Key)
		}
		c.Bulk(f.Data)
	}
}

// answer searches those of the slots for which this node would serve a read.
func (s *Shards) answer(c *command.Ctx, q *question) (a answer, errText string) {
	a.found, errText = c.SearchHere(q.spec, q.argv, q.db, func() command.Scope {
		a.served, a.shared = new(model.SlotSet), map[int]model.NodeID{}
		routes := engine.SessionOf(c).View()
		v := viewOf(routes)
		query := route.Query{Asking: q.asking, ReadOnly: q.readOnly, LeaseOver: engine.SessionOf(c).LeaseOver() && !routes.Replica,
			Present: func() (existing, missing int) { return 1, 0 }}
		for i, asked := range q.slots {
			if own := byte(routes.Own[i/8] >> (i % 8 * 8)); !query.LeaseOver { // the usual case, eight slots at a time
				a.served[i] = asked & own
			}
		}
		for slot := range q.slots.Without(a.served).All() {
			query.Slot, query.Hidden = uint16(slot), s.o.Engine.Store.SlotArriving(uint16(slot))
			if query.Hidden || routes.Router == nil || query.LeaseOver && routes.NoLease != "" || routes.Router.Route(&query) != "" {
				continue
			}
			a.served.Add(slot)
			if other := v.MigratingTo(slot); other != nil {
				a.shared[slot] = other.ID
			} else if other := v.DividedWith(slot); other != nil {
				a.shared[slot] = other.ID
			}
		}
		// Keys leave only after the views have changed, and a slot is served only after its keys have arrived.
		scope := command.Scope{FollowUp: q.asking || q.again, Has: func(slot uint16) bool { return a.served.Has(int(slot)) },
			Current: func() bool { return engine.SessionOf(c).View() == routes }}
		if scope.FollowUp {
			scope.Shared = scope.Has
		} else if len(a.shared) > 0 {
			scope.Shared = func(slot uint16) bool { return a.shared[int(slot)] != model.NodeID{} }
		}
		return scope
	})
	return a, errText
}

func parseSlots(b []byte) *model.SlotSet {
	if len(b) != len(model.SlotSet{}) {
		return nil
	}
	slots := model.SlotSet(b)
	return &slots
}

var errAnswer = errors.New("its reply is malformed")

// parseAnswer reads the reply to a question about some slots.
func parseAnswer(r *resp.Reply, asked *model.SlotSet, slotOf func(key []byte) uint16) (a answer, err error) {
	if err := r.Err(); err != nil {
		return a, err
	}
	if len(r.Elems) != 3 || len(r.Elems[1].Elems)%2 != 0 || len(r.Elems[2].Elems)%2 != 0 {
		return a, errAnswer
	}
	a = answer{served: parseSlots(r.Elems[0].Str), shared: map[int]model.NodeID{}}
	if a.served == nil || !asked.Contains(a.served) {
		return a, errAnswer
	}
	for e := r.Elems[1].Elems; len(e) > 0; e = e[2:] {
		id, ok := model.ParseID(e[1].Text())
		if slot := e[0].Int; !ok || slot < 0 || slot >= model.SlotCount || !a.served.Has(int(slot)) {
			return a, errAnswer
		}
		a.shared[int(e[0].Int)] = id
	}
	for e := r.Elems[2].Elems; len(e) > 0; e = e[2:] {
		if !e[0].Null && !a.served.Has(int(slotOf(e[0].Str))) {
			return a, errAnswer
		}
		a.found = append(a.found, command.Found{Key: e[0].Str, Data: e[1].Str, Summary: e[0].Null})
	}
	return a, nil
}

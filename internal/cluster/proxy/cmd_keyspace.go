package proxy

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/data/store"
)

func (p *Proxy) dbSize(c asker, r request) reply {
	if !p.OneShard() { // on one shard, DBSIZE sees a transaction whole or not at all
		r = p.links.Request("cluster", "forward", "count")
	}
	shares, _, failure := c.readAll(r)
	if shares == nil {
		return failure
	}
	var sum int64
	for _, s := range shares {
		sum += s.Result().Int()
	}
	return intReply(sum)
}

func (p *Proxy) randomKey(c asker, r request) reply {
	shares, _, key := c.readAll(r)
	for _, i := range rand.Perm(len(shares)) {
		key = shares[i].Result()
		if !key.Null() {
			break
		}
	}
	return key
}

func (p *Proxy) listKeys(c asker, r request) reply {
	shares, moving, failure := c.readAll(r)
	if moving { // a key that was missed on both of its nodes has arrived by now
		var again []*share
		again, _, failure = c.readAll(r)
		if again == nil {
			return failure
		}
		shares = append(shares, again...)
	}
	if shares == nil {
		return failure
	}
	var lists []reply
	for _, s := range shares {
		lists = append(lists, s.Result())
	}
	return arrayReply(union(lists)...)
}

// scanKeys asks the owner of the slot in the cursor. That node goes on to its next slots, also past those of
// other shards, so its reply is cut at the end of its run of slots.
func (p *Proxy) scanKeys(c asker, r request) reply {
	cursor, err := strconv.ParseUint("0"+strings.TrimPrefix(string(r.Argv[cursorArg(r)]), "+"), 10, 64) // as in Redis, an empty one is 0
	if err != nil {
		return errorReply("ERR invalid cursor")
	}
	for {
		at, _ := store.SplitCursor(cursor)
		slot := int(at)
		s, failure := c.askOwner(slot, withCursor(r, cursor))
		if failure != nil {
			return failure
		}
		var keys []reply
		ok, end := s.served.Has(slot), slot+1
		if ok && s.open.Has(slot) {
			keys, ok = p.scanMoving(c, r, slot, s.node)
			if ok {
				cursor = uint64(end % model.SlotCount)
			}
		} else if ok {
			for end < model.SlotCount && s.served.Has(end) && !s.open.Has(end) {
				end++
			}
			keys, cursor = cutScan(s.Result(), slot, end)
		}
		if !ok {
			if failure := c.awaitShard(slot); failure != nil {
				return failure
			}
		}
		if ok && (len(keys) > 0 || cursor != uint64(end)) {
			return arrayReply(resp.AppendBulkInt(nil, int64(cursor)), arrayReply(keys...))
		}
	}
}

// cursorArg returns the position of the cursor, which follows the name of a command or a subcommand.
func cursorArg(r request) int {
	if r.Spec.Parent != nil {
		return 2
	}
	return 1
}

func withCursor(r request, cursor uint64) request {
	r.Argv = slices.Clone(r.Argv)
	r.Argv[cursorArg(r)] = strconv.AppendUint(nil, cursor, 10)
	return r
}

// cutScan returns the keys of a reply to SCAN that are in the slots from first up to end, and the next cursor.
func cutScan(r reply, first, end int) (keys []reply, cursor uint64) {
	if parts := r.Elems(); len(parts) == 2 {
		cursor = uint64(parts[0].Int())
		for _, key := range parts[1].Elems() {
			if slot := int(hashslot.Slot(key.Text())); first <= slot && slot < end {
				keys = append(keys, key)
			}
		}
	}
	if slot, _ := store.SplitCursor(cursor); cursor == 0 || int(slot) >= end {
		cursor = uint64(end % model.SlotCount)
	}
	return keys, cursor
}

// scanMoving returns all keys of a slot that moves key by key. A key reaches its new node before it leaves
// the old one, so it is found at the owner, at the other primaries, or at the owner again.
func (p *Proxy) scanMoving(c asker, r request, slot int, owner model.NodeID) (keys []reply, ok bool) {
	nodes := []model.NodeID{owner}
	for _, n := range p.o.View().Nodes {
		if n.ID != owner && n.Flags.Has(model.FlagPrimary) && !n.Witness && peers.Reachable(n) {
			nodes = append(nodes, n.ID)
		}
	}
	for _, node := range append(nodes, owner) {
		for cursor := uint64(slot); cursor%model.SlotCount == uint64(slot); {
			s := c.askShard(node, withCursor(r, cursor))
			if !s.Succeeded() {
				return nil, false
			}
			var part []reply
			part, cursor = cutScan(s.Result(), slot, slot+1)
			keys = append(keys, part...)
		}
	}
	return union([]reply{arrayReply(keys...)}), true
}

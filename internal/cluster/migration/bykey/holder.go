package bykey

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// holder is the other node of a move, as a pass of the slot's owner talks to it.
type holder interface {
	// list returns the keys of the slot by database. fenced says that no key of an earlier MIGRATE can arrive any more. It fails
	// unless the node takes this one for the owner: this node may have been replaced, or have lost the slot, without knowing.
	list() (keys map[int][]listedKey, fenced bool, err error)
	dump(db int, name string) (value, error)
	remove(db int, names []string) error
	// awaitReplicas fails unless the node's replicas have all its writes.
	awaitReplicas() error
}

// listedKey is a key at the other node.
type listedKey struct {
	name   string
	origin command.KeyOrigin
}

// listed pairs names with their origins, as far as there are any.
func listed(names []resp.Reply, origins string) []listedKey {
	keys := make([]listedKey, len(names))
	for i, name := range names {
		keys[i] = listedKey{name.Text(), command.UnknownOrigin}
		if i < len(origins) {
			keys[i].origin = command.KeyOrigin(origins[i])
		}
	}
	return keys
}

// value is the content of a key.
type value struct {
	payload []byte       // as DUMP returns it; nil: there is no such key
	ttlMs   int64        // 0: the key does not expire
	digest  store.Digest // zero if it comes from Redis or Valkey
}

// removeBatch is how many keys one request deletes.
const removeBatch = 256

// skeinHolder uses CLUSTER COPIES (copies.go), for which masteruser needs no more rights than for replication.
type skeinHolder struct {
	*pass
	conn   *client.Conn
	ticket int64
}

func (h *skeinHolder) call(args ...string) (resp.Reply, error) {
	head := []string{"CLUSTER", "COPIES", strconv.Itoa(int(h.slot)), h.view.Myself().ID.String(), strconv.FormatInt(h.ticket, 10)}
	return h.conn.Call(append(head, args...)...)
}

func (h *skeinHolder) list() (keys map[int][]listedKey, fenced bool, err error) {
	h.ticket = h.s.bus.Ticket()
	reply, err := h.call("LIST")
	if err != nil {
		return nil, false, err
	}
	if len(reply.Elems) == 0 {
		return nil, false, errors.New("the reply to CLUSTER COPIES is empty")
	}

	keys = map[int][]listedKey{}
	for db, inDB := range reply.Elems[1:] {
		if len(inDB.Elems) > 0 {
			keys[db] = listed(inDB.Elems[1:], inDB.Elems[0].Text())
		}
	}
	fenced = reply.Elems[0].Int == h.ticket
	h.ticket = reply.Elems[0].Int
	return keys, fenced, nil
}

func (h *skeinHolder) dump(db int, name string) (value, error) {
	reply, err := h.call("DUMP", strconv.Itoa(db), name)
	if len(reply.Elems) != 3 { // there is no such key, or the call has failed
		return value{}, err
	}
	v := value{payload: []byte(reply.Elems[0].Text()), ttlMs: reply.Elems[1].Int}
	copy(v.digest[:], reply.Elems[2].Text())
	return v, nil
}

func (h *skeinHolder) remove(db int, names []string) error {
	for batch := range slices.Chunk(names, removeBatch) {
		if _, err := h.call(append([]string{"DEL", strconv.Itoa(db)}, batch...)...); err != nil {
			return err
		}
	}
	return nil
}

func (h *skeinHolder) awaitReplicas() error {
	_, err := h.call("WAIT")
	return err
}

// plainHolder uses the commands of Redis.
type plainHolder struct {
	*pass
	conn   *client.Conn
	db     int  // selected on conn
	closed bool // the node refuses ASKING for the slot, as Redis does after SETSLOT STABLE
}

func (h *plainHolder) list() (keys map[int][]listedKey, fenced bool, err error) {
	table, err := h.conn.Table()
	if err != nil {
		return nil, false, err
	}
	self := table.Myself()
	if self.ID != h.other.ID.String() || !self.Primary {
		return nil, false, errNotOwner
	}
	if err := h.ensureOwner(table); err != nil {
		return nil, false, err
	}
	_, importing := self.Importing[int(h.slot)]
	h.closed = !importing && !h.other.RunsSkein()

	slot := strconv.Itoa(int(h.slot))
	if h.other.RunsSkein() {
		_, err := h.conn.Call("CLUSTER", "REFUSECOPIES", slot, strconv.FormatInt(h.s.bus.Ticket(), 10))
		fenced = err == nil // any other error than a refusal shows again below
	}

	keys = map[int][]listedKey{}
	for _, db := range h.databases() {
		if err := h.use(db); client.Is(err, client.NoSuchDatabase) {
			break
		} else if err != nil {
			return nil, false, err
		}
		count, err := h.conn.Call("CLUSTER", "COUNTKEYSINSLOT", slot)
		if err != nil {
			return nil, false, err
		}
		names, err := h.conn.Call("CLUSTER", "GETKEYSINSLOT", slot, count.Text())
		if err != nil {
			return nil, false, err
		}
		keys[db] = listed(names.Elems, "")
	}
	return keys, fenced, nil
}

// ensureOwner fails unless the other node takes this one for the owner of the slot. Redis ignores all claims to a slot that it
// is importing, so it misses a failover of the owner. It is then told of the new owner, if its own table shows that failover.
func (h *plainHolder) ensureOwner(table client.Table) error {
	me := table.ByID(h.view.Myself().ID.String())
	_, importing := table.Myself().Importing[int(h.slot)]
	ignoresClaims := importing && !h.other.RunsSkein()
	switch {
	case ignoresClaims && !h.leadsShard(table):
		return errNotOwner
	case me.Owns(int(h.slot)):
		return nil
	case !ignoresClaims || slices.ContainsFunc(table, func(n client.Node) bool { return n.Owns(int(h.slot)) && !h.inShard(n) }):
		return errNotOwner
	}

	for _, action := range []string{"IMPORTING", "NODE"} { // the first fails if the node has been given the slot since
		if _, err := h.conn.Call("CLUSTER", "SETSLOT", strconv.Itoa(int(h.slot)), action, me.ID); err != nil {
			return err
		}
	}
	return nil
}

// leadsShard reports whether a table has this node as the primary with the greatest epoch in its shard.
func (h *plainHolder) leadsShard(table client.Table) bool {
	me := table.ByID(h.view.Myself().ID.String())
	outranks := func(n client.Node) bool { return n.ID != me.ID && n.Primary && n.Epoch >= me.Epoch && h.inShard(n) }
	return me.Primary && !slices.ContainsFunc(table, outranks)
}

// inShard reports whether a node of the other node's table belongs to this node's shard.
func (h *plainHolder) inShard(n client.Node) bool {
	id, _ := model.ParseID(n.ID)
	known := h.view.Node(id)
	return known != nil && known.ShardID == h.view.Myself().ShardID
}

func (h *plainHolder) dump(db int, name string) (value, error) {
	replies, err := h.ask(db, [][]string{{"DUMP", name}, {"PTTL", name}})
	if err != nil {
		return value{}, err
	}

	const noKey = -2
	payload, ttl := replies[0], replies[1]
	if payload.Err() != nil || ttl.Err() != nil || ttl.Int == noKey || ttl.Int == 0 || payload.Text() == "" {
		return value{}, nil
	}
	return value{payload: []byte(payload.Text()), ttlMs: max(ttl.Int, 0)}, nil
}

func (h *plainHolder) remove(db int, names []string) error {
	var commands [][]string
	for _, name := range names {
		commands = append(commands, []string{"DEL", name})
	}
	_, err := h.ask(db, commands)
	return err
}

func (h *plainHolder) awaitReplicas() error {
	need := h.s.bus.LiveReplicas(h.other.Addr.IP, cmp.Or(h.other.Addr.Port, h.other.Addr.TLSPort))
	if need == 0 {
		return nil
	}
	have, err := h.conn.Call("WAIT", strconv.Itoa(need), strconv.FormatInt(replicaPatience.Milliseconds(), 10))
	if err != nil || have.Int >= int64(need) {
		return err
	}

	role, err := h.conn.Call("ROLE")
	if err == nil && (len(role.Elems) != 3 || have.Int < following(role.Elems[2].Elems)) {
		return errUnreplicated
	}
	return err
}

func (h *plainHolder) use(db int) error {
	if db == h.db {
		return nil
	}
	_, err := h.conn.Call("SELECT", strconv.Itoa(db))
	if err == nil {
		h.db = db
	}
	return err
}

// ask sends commands about keys of the slot, each after ASKING, and returns their replies. ASK is no error: the key is gone.
func (h *plainHolder) ask(db int, commands [][]string) ([]resp.Reply, error) {
	if err := h.use(db); err != nil {
		return nil, err
	}

	var all [][]string
	slot := strconv.Itoa(int(h.slot))
	if h.closed {
		all = append(all, []string{"CLUSTER", "SETSLOT", slot, "IMPORTING", h.view.Myself().ID.String()})
	}
	first := len(all)
	for _, args := range commands {
		all = append(all, []string{"ASKING"}, args)
	}
	if h.closed {
		all = append(all, []string{"CLUSTER", "SETSLOT", slot, "STABLE"})
	}

	replies, err := h.pipeline(all)
	if err != nil {
		return nil, err
	}
	for _, reply := range replies {
		if refusal := reply.Err(); refusal != nil && !client.HasCode(refusal, "ASK") {
			return nil, fmt.Errorf("read or delete a copy: %w", refusal)
		}
	}
	for i := range commands {
		replies[i] = replies[first+2*i+1]
	}
	return replies[:len(commands)], nil
}

// pipeline sends commands, and again under the names of rename-command if the node does not know one. It waits for as long
// as the connection lasts, because a DEL that ran after the slot is settled could hit a key that has moved since.
func (h *plainHolder) pipeline(commands [][]string) ([]resp.Reply, error) {
	defer h.conn.SetLimit(silenceLimit)
	replies, err := h.conn.Pipeline(0, commands)
	unknown := func(r resp.Reply) bool { return client.Is(r.Err(), client.UnknownCommand) }
	if err != nil || h.conn.Renamed == nil || !slices.ContainsFunc(replies, unknown) {
		return replies, err
	}

	for _, args := range commands {
		if name, ok := h.conn.Renamed(args[0]); ok {
			args[0] = name
		}
	}
	return h.conn.Pipeline(0, commands)
}

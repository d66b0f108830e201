package byslot

import (
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
)

// What a node tells its replicas about migrations. Replicas may be servers of any kind.
// Many reply with an error to a command they do not know, and some then exit
// (propagation-error-behavior).
//
// Skein replicas are told everything, again and again, by messages in the argument of a
// PING, which every server accepts and ignores.
//
// Valkey 9 is told of an import with ESTABLISH when it begins and with FINISH when it is
// over, only once each: it refuses a second ESTABLISH, and a FINISH for an import it does
// not know. So a snapshot for such a replica lists the imports that were announced and are
// not over. That list changes only under the lock of a slot, and so never while a cut is
// made.
//
// Redis 8.4 is told of the attempts of a task (notes.go), and of no other import.
//
// Older servers cannot be told. If such a replica took over during an import, it would
// keep the keys that had arrived, and serve them if it got the slots later: deleted keys would
// come back. So a primary with such a replica imports nothing.

// The errors for an import that is refused or aborted because of such a replica.
const (
	errUnawareReplica = "ERR " + client.UnawareReplica + ". Move the slots key by key"
	errUnawareJoined  = "A replica that does not support atomic slot migration has connected to the target node"
)

// tell puts a message for Skein replicas into the stream.
func (m *Mover) tell(msg *Msg) {
	m.o.Repl.Append(resp.AppendCommand(nil, []byte("PING"), msg.Append(nil)))
}

// Ping handles the argument of a PING in the stream from the primary.
func (m *Mover) Ping(word []byte) {
	var p resp.Parser
	argv, _, err := p.Next(word, nil)
	if err != nil || len(argv) < 3 || !command.Word(argv[0], "cluster") || !command.Word(argv[1], "syncslots") {
		return
	}
	if len(argv) == 5 && command.Word(argv[2], "conf") && command.Word(argv[3], "asm-task") {
		m.hearNote(string(argv[4]))
	} else if carriesDictionary(argv) {
		m.o.Engine.Store.ImportDictionary(argv[4])
	} else if msg, errText := ParseMsg(argv[2:]); errText == "" {
		m.fromPrimary(&msg)
	}
}

// tellValkey announces the beginning of an import, unless a replica would refuse that.
func (m *Mover) tellValkey(i *importer) {
	if !m.o.Repl.KnowImports() {
		return
	}
	m.retell(i.name, &i.slots, &Msg{Kind: MsgEstablish, Source: i.source, Name: i.name, Slots: i.slots, Valkey: true})
}

// over tells all replicas that an import has ended.
func (m *Mover) over(msg *Msg) {
	m.tell(msg)
	m.mu.Lock()
	slots, told := m.known[msg.Name]
	m.mu.Unlock()
	if told {
		end := *msg
		if end.State != Success { // Valkey knows no other failure
			end.State = Failed
		}
		m.retell(msg.Name, &slots, &end)
	}
}

// retell records whether Valkey replicas know of an import, and sends them msg.
func (m *Mover) retell(name string, slots *Slots, msg *Msg) {
	st := m.o.Engine.Store
	lock := uint16(slots.first())
	st.Lock(lock)
	defer st.Unlock(lock)
	m.noteTold(name, slots, msg.Kind == MsgEstablish)
	m.o.Repl.Append(msg.Append(nil))
}

func (m *Mover) noteTold(name string, slots *Slots, on bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if on {
		m.known[name] = *slots
	} else {
		delete(m.known, name)
	}
}

// fromStream handles CLUSTER SYNCSLOTS in the stream from the primary, written by or for a
// Valkey. A Valkey passes on everything that the source of an import sends it.
func (m *Mover) fromStream(msg *Msg) {
	switch {
	case msg.Kind == MsgEstablish && msg.Valkey:
		m.noteTold(msg.Name, &msg.Slots, true)
	case msg.Kind == MsgFinish:
		m.noteTold(msg.Name, nil, false)
	}
	m.fromPrimary(msg)
}

// SlotImports returns the imports that a snapshot for a Valkey replica lists. The caller
// holds the global lock.
func (m *Mover) SlotImports() (all []rdb.SlotImport) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.known)) {
		i := rdb.SlotImport{Job: name}
		slots := m.known[name]
		slots.Ranges(func(first, last int) { i.Slots = append(i.Slots, [2]uint16{uint16(first), uint16(last)}) })
		all = append(all, i)
	}
	return all
}

// Synced takes over the imports listed in a snapshot of the primary, which has replaced the
// data.
func (m *Mover) Synced(imports []rdb.SlotImport) {
	told := map[string]Slots{}
	for _, i := range imports {
		var s Slots
		for _, r := range i.Slots {
			for slot := int(r[0]); slot <= int(r[1]); slot++ {
				s.Add(slot)
			}
		}
		told[i.Job] = s
	}
	m.mu.Lock()
	m.known = maps.Clone(told)
	var gone []string
	for name, t := range m.tracked {
		if _, has := told[name]; !has && t.Valkey {
			gone = append(gone, name)
		}
	}
	m.mu.Unlock()
	for _, name := range gone {
		m.untrack(name, Failed, "Nothing is known of it in the primary's snapshot")
	}
	for name, slots := range told {
		m.track(Job{Name: name, Import: true, Slots: slots, Valkey: true}, "")
	}
}

package effects

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/pubsub"
)

// Classes of keyspace events, as the letters of notify-keyspace-events name
// them.
const (
	NotifyKeyspace         = 1 << iota // K
	NotifyKeyevent                     // E
	NotifyGeneric                      // g
	NotifyString                       // $
	NotifyList                         // l
	NotifySet                          // s
	NotifyHash                         // h
	NotifyZSet                         // z
	NotifyExpired                      // x
	NotifyEvicted                      // e
	NotifyStream                       // t
	NotifyMiss                         // m
	NotifyModule                       // d
	NotifyNew                          // n
	NotifyArray                        // a
	NotifyOverwritten                  // o
	NotifyTypeChanged                  // c
	NotifySubkeyspace                  // S
	NotifySubkeyevent                  // T
	NotifySubkeyspaceItem              // I
	NotifySubkeyspaceEvent             // V
	notifyFields           = NotifySubkeyspace | NotifySubkeyevent | NotifySubkeyspaceItem | NotifySubkeyspaceEvent
	notifyAll              = NotifyGeneric | NotifyString | NotifyList | NotifySet | NotifyHash | NotifyZSet | NotifyExpired | NotifyEvicted | NotifyStream | NotifyModule | NotifyArray
)

const notifyLetters = "KEg$lshzxetmdnaocSTIV"

// ParseNotify reads the value of notify-keyspace-events.
func ParseNotify(s string) (uint32, error) {
	var f uint32
	for _, c := range s {
		if c == 'A' {
			f |= notifyAll
			continue
		}
		i := strings.IndexRune(notifyLetters, c)
		if i < 0 {
			return 0, fmt.Errorf("engine: event class %q: want letters of A%s", c, notifyLetters)
		}
		f |= 1 << i
	}
	return f, nil
}

// SetNotify sets which events are published.
func (h *Hub) SetNotify(f uint32) {
	h.notify.Store(f)
	hear := uint32(0)
	if f&NotifyNew != 0 {
		hear |= command.HearNew
	}
	if f&NotifyMiss != 0 {
		hear |= command.HearMiss
	}
	if f&(NotifyOverwritten|NotifyTypeChanged) != 0 {
		hear |= command.HearOverwrite
	}
	if f&notifyFields != 0 && f&(NotifyHash|NotifySet) != 0 {
		hear |= command.HearFields
	}
	h.Env.SetEvents(hear)
	h.setInterest(interestNotify, f&(NotifyKeyspace|NotifyKeyevent|notifyFields) != 0)
}

// genericEvents have a class of their own, whatever the command's family.
var genericEvents = map[string]uint32{"del": NotifyGeneric, "expire": NotifyGeneric, "persist": NotifyGeneric, "rename_from": NotifyGeneric,
	"rename_to": NotifyGeneric, "move_from": NotifyGeneric, "move_to": NotifyGeneric, "copy_to": NotifyGeneric, "restore": NotifyGeneric,
	"expired": NotifyExpired, "hexpired": NotifyHash, "sexpired": NotifySet, "evicted": NotifyEvicted, "sortstore": NotifyList, "new": NotifyNew,
	command.EventMiss: NotifyMiss, command.EventOverwritten: NotifyOverwritten, command.EventTypeChanged: NotifyTypeChanged}

// eventClass returns the class of an event: that in genericEvents or else that of the
// command's family.
func eventClass(by *Recorder, event string) uint32 {
	if f, ok := genericEvents[event]; ok {
		return f
	}
	if by != nil && by.ctx.Spec != nil {
		if i := strings.IndexByte(notifyLetters, by.ctx.Spec.Group.Events); i >= 0 {
			if 1<<i == NotifyModule && by.ctx.Env.Valkey {
				return NotifyGeneric // Valkey's JSON module publishes in that class
			}
			return 1 << i
		}
	}
	return NotifyGeneric
}

func (h *Hub) notifyEvent(by *Recorder, ch *command.Change) {
	f := h.notify.Load()
	if f&eventClass(by, ch.Event) == 0 || (by != nil && by.ReplaysFile()) {
		return
	}
	db := strconv.Itoa(ch.DB)
	if f&NotifyKeyspace != 0 {
		h.announce(by, append([]byte("__keyspace@"+db+"__:"), ch.Key...), []byte(ch.Event))
	}
	if f&NotifyKeyevent != 0 {
		h.announce(by, []byte("__keyevent@"+db+"__:"+ch.Event), ch.Key)
	}
	if f&notifyFields != 0 && ch.Fields != nil && len(*ch.Fields) > 0 {
		h.notifyFields(by, f, ch)
	}
}

// notifyFields publishes the events that name the fields of a hash, or the members of a set.
func (h *Hub) notifyFields(by *Recorder, f uint32, ch *command.Change) {
	var list []byte // 2:f1,3:f22
	for i, field := range *ch.Fields {
		if i > 0 {
			list = append(list, ',')
		}
		list = fmt.Appendf(list, "%d:%s", len(field), field)
	}
	if f&NotifySubkeyspace != 0 {
		h.announce(by, fmt.Appendf(nil, "__subkeyspace@%d__:%s", ch.DB, ch.Key), fmt.Appendf(nil, "%s|%s", ch.Event, list))
	}
	if f&NotifySubkeyevent != 0 {
		h.announce(by, fmt.Appendf(nil, "__subkeyevent@%d__:%s", ch.DB, ch.Event), fmt.Appendf(nil, "%d:%s|%s", len(ch.Key), ch.Key, list))
	}
	if f&NotifySubkeyspaceItem != 0 && bytes.IndexByte(ch.Key, '\n') < 0 { // a line feed would make the channel ambiguous
		for _, field := range *ch.Fields {
			h.announce(by, fmt.Appendf(nil, "__subkeyspaceitem@%d__:%s\n%s", ch.DB, ch.Key, field), []byte(ch.Event))
		}
	}
	if f&NotifySubkeyspaceEvent != 0 {
		h.announce(by, fmt.Appendf(nil, "__subkeyspaceevent@%d__:%s|%s", ch.DB, ch.Event, ch.Key), list)
	}
}

// announce publishes a keyspace event. It keeps channel.
func (h *Hub) announce(by *Recorder, channel, text []byte) {
	m := pubsub.Message{Channel: channel, Text: text, Event: true}
	if c := h.PubSub.Cluster; c != nil {
		m.Repeated = (by == nil && h.Admission.View().Replica) || (by != nil && !by.client.Rule().Original)
		if m.Wanted = !m.Repeated && c.Wants(m); m.Wanted && by != nil {
			by.Pending.noteMessage()
		}
	}
	switch safe := h.safeFor(by); {
	case !safe && by != nil && by.inUnit:
		by.keepMessage(m)
	case !safe:
		h.PubSub.Send(m)
	case m.Wanted || h.PubSub.Listeners(m) > 0:
		m.Text = bytes.Clone(text)
		h.sendAfterConfirmation(by, h.message(m))
	}
}

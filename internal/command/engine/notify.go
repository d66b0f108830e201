package engine

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/command/pubsub"

	"github.com/skeindb/skein/internal/command"
)

// Classes of keyspace events, as the letters of notify-keyspace-events name
// them.
const (
	NotifyKeyspace = 1 << iota // K
	NotifyKeyevent             // E
	NotifyGeneric              // g
	NotifyString               // $
	NotifyList                 // l
	NotifySet                  // s
	NotifyHash                 // h
	NotifyZSet                 // z
	NotifyExpired              // x
	NotifyEvicted              // e
	NotifyStream               // t
	NotifyMiss                 // m
	NotifyModule               // d
	NotifyNew                  // n
	NotifyArray                // a
	notifyAll      = NotifyGeneric | NotifyString | NotifyList | NotifySet | NotifyHash | NotifyZSet | NotifyExpired | NotifyEvicted | NotifyStream | NotifyModule | NotifyArray
)

const notifyLetters = "KEg$lshzxetmdna"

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
func (e *Engine) SetNotify(f uint32) {
	e.notify.Store(f)
	hear := uint32(0)
	if f&NotifyNew != 0 {
		hear |= command.HearNew
	}
	if f&NotifyMiss != 0 {
		hear |= command.HearMiss
	}
	e.Env.SetEvents(hear)
	e.setInterest(interestNotify, f&(NotifyKeyspace|NotifyKeyevent) != 0)
}

// genericEvents have a class of their own, whatever the command's family.
var genericEvents = map[string]uint32{"del": NotifyGeneric, "expire": NotifyGeneric, "persist": NotifyGeneric, "rename_from": NotifyGeneric,
	"rename_to": NotifyGeneric, "move_from": NotifyGeneric, "move_to": NotifyGeneric, "copy_to": NotifyGeneric, "restore": NotifyGeneric,
	"expired": NotifyExpired, "hexpired": NotifyHash, "evicted": NotifyEvicted, "sortstore": NotifyList, "new": NotifyNew, "keymiss": NotifyMiss}

// eventClass returns the class of an event: that in genericEvents or else that of the
// command's family.
func eventClass(by *Session, event string) uint32 {
	if f, ok := genericEvents[event]; ok {
		return f
	}
	if by != nil && by.ctx.Spec != nil {
		if i := strings.IndexByte(notifyLetters, by.ctx.Spec.Group.Events); i >= 0 {
			return 1 << i
		}
	}
	return NotifyGeneric
}

func (e *Engine) notifyEvent(by *Session, ch *command.Change) {
	f := e.notify.Load()
	if f&eventClass(by, ch.Event) == 0 {
		return
	}
	db := strconv.Itoa(ch.DB)
	if f&NotifyKeyspace != 0 {
		e.announce(by, append([]byte("__keyspace@"+db+"__:"), ch.Key...), []byte(ch.Event))
	}
	if f&NotifyKeyevent != 0 {
		e.announce(by, []byte("__keyevent@"+db+"__:"+ch.Event), ch.Key)
	}
}

// announce publishes a keyspace event. It keeps channel.
func (e *Engine) announce(by *Session, channel, text []byte) {
	switch {
	case !e.View().Safe && by != nil && by.multi.running:
		by.keepMessage(pubsub.Message{Channel: channel, Text: text})
	case !e.View().Safe:
		e.PubSub.Deliver(false, channel, text)
	case e.PubSub.Listeners(false, channel) > 0:
		text := bytes.Clone(text)
		e.hold(by, notice{send: func() { e.PubSub.Deliver(false, channel, text) }})
	}
}

package byslot

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
)

// Kind is the kind of a message.
type Kind uint8

// The messages. Each is shown with its arguments to CLUSTER SYNCSLOTS.
const (
	MsgNone      Kind = iota
	MsgEstablish      // SOURCE id NAME n [CAPA c] SLOTSRANGE a b ...: a migration begins
	MsgAck            // [n]: everything up to this mark of the source has run
	MsgCapa           // word ...: abilities of the sender; unknown ones are ignored
	MsgEOF            // the snapshot is complete
	MsgPause          // the target asks for writes to be stopped
	MsgPaused         // writes have stopped, and this follows the last effect
	MsgResume         // the target's replicas are late: writes go on, and it will ask again
	MsgFailover       // the target asks for the slots
	MsgGranted        // the source grants them
	MsgResumed        // the source does not grant them, because it has resumed writes; the target asks for another pause
	MsgFinish         // STATE s NAME n [MESSAGE m]: the job is over
	MsgProbe          // NAME n SLOTSRANGE a b ...: has the target taken the slots?
	MsgTaking         // NAME n LEFT ms: to the target's replicas: all data has arrived, and a successor may ask for the slots within ms; 0 revokes that
	MsgLeave          // NAME n SLOTSRANGE a b ...: to a source's replicas: from now on the slots may be taken
	MsgInherit        // SOURCE id NAME n SLOTSRANGE a b ...: may id, the target's successor, take the slots?
)

var kindWords = [...]string{"", "establish", "ack", "capa", "snapshot-eof", "request-pause", "paused", "request-resume", "request-failover", "failover-granted", "resumed", "finish", "probe", "taking", "leave", "inherit"}

func (k Kind) String() string { return strings.ToUpper(kindWords[k]) }

// Msg is one message between the two sides, or from one of them to its replicas.
type Msg struct {
	Kind   Kind
	Source string // a node id; for MsgInherit the successor's
	Name   string // of the job, 40 hexadecimal digits
	Slots  Slots
	Valkey bool   // for MsgEstablish: there was no CAPA, so the source is a Valkey
	Safe   bool   // for MsgEstablish: the source has cluster-safe-writes
	Retry  bool   // for MsgCapa: the target understands MsgResumed
	Busy   bool   // for MsgCapa: until its next one, the target applies without rest, so its lag is not due to the link
	Mark   int64  // for MsgAck; noMark: there is none, as in Valkey
	State  State  // for MsgFinish, a final state
	Text   string // for MsgFinish
	Left   int64  // ms; for MsgTaking, and for the MsgPaused that stands for Redis's STREAM-EOF
	Task   string // for MsgProbe and MsgInherit, and not sent: the job's task, by which a Redis knows it
}

// capability stands for the messages that Skein nodes use in addition to Valkey's. A Valkey
// refuses this word, and does not send it.
const capability = "skein1"

// safeCapability is sent instead of capability when safe writes are on.
const safeCapability = "skein1-safe"

// retryCapability is the word in CAPA that stands for Msg.Retry.
const retryCapability = "skein-retry"

// busyCapability stands for Msg.Busy. It is a word of CAPA, because older nodes refuse unknown words in other messages.
const busyCapability = "skein-busy"

const noMark = -1

// idLen is the length of node ids and job names.
const idLen = 40

func isID(b []byte) bool {
	for _, c := range b {
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return len(b) == idLen
}

// Error replies for wrong arguments.
const (
	errNoRanges    = "ERR No slot ranges specified"
	errNoEnd       = "ERR No end slot for final slot range"
	errOverlap     = "ERR Slot ranges in migrations overlap"
	errNodeName    = "ERR Invalid node name: "
	errUnknownNode = "ERR Unknown node name: "
	errCapability  = "ERR the source does not speak this node's form of slot migration"
)

// parseRanges reads "a b [a b ...]" up to the first argument that is not a number, and
// returns the arguments from there on.
func parseRanges(args [][]byte, s *Slots) (rest [][]byte, errText string) {
	begin := args
	for ; len(args) > 0; args = args[2:] {
		if _, ok := command.ParseInt(args[0]); !ok {
			break
		}
		if len(args) < 2 {
			return nil, errNoEnd
		}
		first, ok1 := command.ParseSlot(args[0])
		last, ok2 := command.ParseSlot(args[1])
		switch {
		case !ok1 || !ok2:
			return nil, command.ErrBadSlot
		case first > last:
			return nil, fmt.Sprintf("ERR Start slot number %d is greater than end slot number %d.", first, last)
		}
		for slot := first; slot <= last; slot++ {
			if s.Has(slot) {
				return nil, overlap(begin[:len(begin)-len(args)], first, last)
			}
			s.Add(slot)
		}
	}
	if len(args) == len(begin) {
		return nil, errNoRanges
	}
	return args, ""
}

// overlap returns the error for a range that has slots in common with one before it.
func overlap(before [][]byte, first, last int) string {
	for args := before; len(args) > 0; args = args[2:] {
		a, _ := command.ParseSlot(args[0])
		b, _ := command.ParseSlot(args[1])
		if a <= last && b >= first {
			return fmt.Sprintf("ERR Slot range %d-%d overlaps with previous range %d-%d.", first, last, a, b)
		}
	}
	return errOverlap // with an earlier list of ranges
}

// ParseMsg reads the arguments after CLUSTER SYNCSLOTS. errText is the error reply if they
// are wrong.
func ParseMsg(args [][]byte) (m Msg, errText string) {
	if len(args) == 0 {
		return m, command.ErrSyntax
	}
	for k := MsgEstablish; k <= MsgInherit; k++ {
		if command.Word(args[0], kindWords[k]) {
			m.Kind = k
		}
	}
	args = args[1:]
	capa, named := "", false
	for len(args) > 0 && m.Kind != MsgAck && m.Kind != MsgCapa {
		if len(args) < 2 {
			return m, command.ErrSyntax
		}
		word, value := args[0], args[1]
		args = args[2:]
		switch {
		case (m.Kind == MsgEstablish || m.Kind == MsgInherit) && command.Word(word, "source"):
			if !isID(value) || m.Source != "" {
				return m, command.ErrSyntax
			}
			m.Source = string(value)
		case m.Kind >= MsgFinish || m.Kind == MsgEstablish && command.Word(word, "name"):
			switch {
			case command.Word(word, "name"):
				if !isID(value) || named {
					return m, command.ErrSyntax
				}
				m.Name, named = string(value), true
			case m.Kind == MsgFinish && command.Word(word, "state"):
				if m.State = stateByName(string(value)); !m.State.Final() {
					return m, command.ErrSyntax
				}
			case m.Kind == MsgFinish && command.Word(word, "message"):
				m.Text = string(value)
			case m.Kind == MsgTaking && command.Word(word, "left"):
				var ok bool
				if m.Left, ok = command.ParseInt(value); !ok || m.Left < 0 {
					return m, command.ErrSyntax
				}
			case m.Kind >= MsgProbe && m.Kind != MsgTaking && command.Word(word, "slotsrange"):
				if args, errText = parseRanges(append([][]byte{value}, args...), &m.Slots); errText != "" {
					return m, errText
				}
			default:
				return m, command.ErrSyntax
			}
		case m.Kind == MsgEstablish && command.Word(word, "capa"):
			capa = string(value)
		case m.Kind == MsgEstablish && command.Word(word, "slotsrange") && m.Slots.Len() == 0:
			if args, errText = parseRanges(append([][]byte{value}, args...), &m.Slots); errText != "" {
				return m, errText
			}
		default:
			return m, command.ErrSyntax
		}
	}
	switch m.Kind {
	case MsgNone:
		return m, command.ErrSyntax
	case MsgCapa:
		m.Retry = slices.ContainsFunc(args, func(word []byte) bool { return command.Word(word, retryCapability) })
		m.Busy = slices.ContainsFunc(args, func(word []byte) bool { return command.Word(word, busyCapability) })
	case MsgAck:
		if m.Mark = noMark; len(args) == 0 {
			break
		}
		n, ok := command.ParseInt(args[0])
		if !ok || n < 0 || len(args) != 1 {
			return m, command.ErrSyntax
		}
		m.Mark = n
	case MsgEstablish:
		switch {
		case m.Source == "" || !named || m.Slots.Len() == 0:
			return m, command.ErrSyntax
		case capa != "" && capa != capability && capa != safeCapability:
			return m, errCapability
		}
		m.Valkey, m.Safe = capa == "", capa == safeCapability
	case MsgFinish:
		if !named || !m.State.Final() {
			return m, command.ErrSyntax
		}
	case MsgTaking:
		if !named {
			return m, command.ErrSyntax
		}
	case MsgProbe, MsgLeave, MsgInherit:
		if !named || m.Slots.Len() == 0 || m.Kind == MsgInherit && m.Source == "" {
			return m, command.ErrSyntax
		}
	}
	return m, ""
}

// Append adds the message to dst as a command.
func (m *Msg) Append(dst []byte) []byte {
	args := []string{"CLUSTER", "SYNCSLOTS", m.Kind.String()}
	ranges := func() {
		args = append(args, "SLOTSRANGE")
		m.Slots.Ranges(func(first, last int) { args = append(args, strconv.Itoa(first), strconv.Itoa(last)) })
	}
	switch m.Kind {
	case MsgEstablish:
		args = append(args, "SOURCE", m.Source, "NAME", m.Name)
		switch {
		case m.Safe:
			args = append(args, "CAPA", safeCapability)
		case !m.Valkey:
			args = append(args, "CAPA", capability)
		}
		ranges()
	case MsgCapa:
		if m.Retry {
			args = append(args, retryCapability)
		}
		if m.Busy {
			args = append(args, busyCapability)
		}
	case MsgAck:
		if m.Mark != noMark {
			args = append(args, strconv.FormatInt(m.Mark, 10))
		}
	case MsgFinish:
		args = append(args, "STATE", m.State.String(), "NAME", m.Name)
		if m.Text != "" {
			args = append(args, "MESSAGE", m.Text)
		}
	case MsgTaking:
		args = append(args, "NAME", m.Name, "LEFT", strconv.FormatInt(m.Left, 10))
	case MsgProbe, MsgLeave:
		args = append(args, "NAME", m.Name)
		ranges()
	case MsgInherit:
		args = append(args, "SOURCE", m.Source, "NAME", m.Name)
		ranges()
	}
	return resp.AppendCommandStrings(dst, args...)
}

// printable returns a client's word in a form that fits into an error line.
func printable(b []byte) string {
	out := append([]byte(nil), b[:min(len(b), 128)]...)
	for i, c := range out {
		if c < ' ' || c > '~' {
			out[i] = '?'
		}
	}
	return string(out)
}

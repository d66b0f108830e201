package repl

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
)

// streamBuffer is how many bytes are read from a primary at once.
const streamBuffer = 64 << 10

// fullResyncReply is what the primary said about the full sync that follows.
type fullResyncReply struct {
	id  string // "" after SYNC: the stream has no name
	off int64

	way    sideWay // not 0: it comes over a second connection, and id and off are told there
	client string  // the primary's id of this connection, which the other one has to name
}

// parseCut reads the name of a history and an offset in it. It returns nil if they are none.
func parseCut(id, offset string) *fullResyncReply {
	n, err := strconv.ParseInt(offset, 10, 64)
	if len(id) != 40 || err != nil || n < 0 {
		return nil
	}
	return &fullResyncReply{id: strings.ToLower(id), off: n}
}

// errRefused ends the handshake after a refusal; the link is tried again.
var errRefused = errors.New("repl: the primary refused")

// line reads a line. It skips empty ones, which only show that the primary is alive. The
// line is valid until the next read.
func (l *link) line() (string, error) {
	for {
		b, err := l.br.ReadSlice('\n')
		if err != nil {
			return "", err
		}
		if b = bytes.TrimRight(b, "\r\n"); len(b) > 0 {
			return string(b), nil
		}
	}
}

// handshake introduces us and asks for the stream. It returns nil if the stream
// continues, else the full sync that follows.
func (l *link) handshake(s *Settings) (*fullResyncReply, error) {
	if l.send("PING") != nil {
		return nil, errClosed
	}
	l.r.slog.Info("MASTER <-> REPLICA sync started")
	text, err := l.line()
	if err != nil {
		return nil, fmt.Errorf("repl: answer to PING: %w", err)
	}
	if text[0] != '+' && !strings.HasPrefix(text, "-NOAUTH") && !strings.HasPrefix(text, "-NOPERM") && !strings.HasPrefix(text, "-ERR operation not permitted") {
		return nil, fmt.Errorf("%w: Error reply to PING from master: '%s'", errRefused, printable(text))
	}
	l.r.slog.Info("Master replied to PING, replication can continue...")

	capa := []string{"REPLCONF", "capa", "eof", "capa", "psync2"}
	if l.r.o.Cluster != nil {
		capa = append(capa, "capa", unshardedCapa)
	}
	if s.RDBChannel {
		capa = append(capa, "capa", redisCapa)
	}
	if s.DualChannel {
		capa = append(capa, "capa", valkeyCapa)
	}
	if l.f.offersOverflow(s) {
		capa = append(capa, "capa", overflowCapa)
	}
	var node []step
	if id := l.r.nodeID(); id != "" {
		node = append(node, optional("set-cluster-node-id", id))
	}
	if l.r.o.Cluster != nil {
		// A new, empty node may have the primary's address. A full sync with it would erase the shard.
		if id := l.r.o.Cluster.PrimaryID(); id != "" {
			node = append(node, optional("skein-primary-id", id))
		}
	}
	if err := l.introduce(s, step{args: capa}, node...); err != nil {
		return nil, err
	}
	return l.psync()
}

// step is a command of a handshake.
type step struct {
	args []string
	must bool // an error ends the handshake
}

func optional(name, value string) step { return step{args: []string{"REPLCONF", name, value}} }

// introduce tells the primary who we are and what we can. All is sent before the first answer is read.
func (l *link) introduce(s *Settings, capa step, more ...step) error {
	var steps []step
	if auth := resp.AuthArgs(s.User, s.Password); auth != nil && !l.loggedIn {
		steps = append(steps, step{auth, true})
	}
	steps = append(steps, optional("listening-port", strconv.Itoa(s.AnnouncePort)))
	if s.AnnounceIP != "" {
		steps = append(steps, optional("ip-address", s.AnnounceIP))
	}
	steps = append(append(steps, capa, optional("version", ourVersion)), more...)
	var out []byte
	for _, st := range steps {
		out = resp.AppendCommandStrings(out, st.args...)
	}
	if err := l.write(out); err != nil {
		return err
	}
	for _, st := range steps {
		switch text, err := l.line(); {
		case err != nil:
			return fmt.Errorf("repl: answer to %s: %w", st.args[0], err)
		case text[0] != '-':
		case strings.HasPrefix(text, "-WRONGNODE"):
			return fmt.Errorf("%w: %s", errRefused, printable(text))
		case st.must:
			l.r.slog.Warn("Unable to " + st.args[0] + " to MASTER: " + printable(text))
			return errRefused
		default:
			l.r.slog.Info("(Non critical) Master does not understand REPLCONF " + st.args[1] + ": " + printable(text))
		}
	}
	return nil
}

// ask sends a command and returns the first line of its answer.
func (l *link) ask(args ...string) (string, error) {
	if err := l.send(args...); err != nil {
		return "", err
	}
	text, err := l.line()
	if err != nil {
		return "", fmt.Errorf("repl: answer to %s: %w", args[0], err)
	}
	return text, nil
}

func (l *link) send(args ...string) error {
	return l.write(resp.AppendCommandStrings(nil, args...))
}

// psync asks the primary to continue where our history ends.
func (l *link) psync() (*fullResyncReply, error) {
	f, log := l.f, l.r.log
	id, off, _, whole := log.State()
	args := []string{"PSYNC", "?", "-1"}
	if whole && !f.full {
		args = []string{"PSYNC", id, strconv.FormatInt(off+1, 10)}
		l.r.slog.Info(fmt.Sprintf("Trying a partial resynchronization (request %s:%d).", id, off+1))
	}
	if f.handed {
		args = append(args, "FAILOVER")
	}
	text, err := l.ask(args...)
	if err != nil {
		return nil, err
	}
	word, rest, _ := strings.Cut(text, " ")
	switch word {
	case "+RDBCHANNELSYNC":
		l.r.failoverDone(f)
		return &fullResyncReply{way: redisWay, client: rest}, nil
	case "+DUALCHANNELSYNC":
		l.r.failoverDone(f)
		return &fullResyncReply{way: valkeyWay}, nil
	case "+FULLRESYNC":
		idText, offText, _ := strings.Cut(rest, " ")
		next := parseCut(idText, offText)
		if next == nil {
			return nil, fmt.Errorf("%w: PSYNC answered %q", errRefused, printable(text))
		}
		l.r.slog.Info(fmt.Sprintf("Full resync from master: %s:%d", next.id, next.off))
		l.r.failoverDone(f)
		return next, nil
	case "+CONTINUE":
		if args[1] == "?" {
			return nil, fmt.Errorf("%w: PSYNC ? answered %q", errRefused, printable(text))
		}
		l.r.slog.Info("Successful partial resynchronization with master.")
		if newID := strings.ToLower(rest); len(newID) == 40 && log.Rename(newID) {
			l.r.slog.Info("Master replication ID changed to " + newID)
			l.r.dropPeers()
		}
		log.SetComplete(true)
		l.r.failoverDone(f)
		l.r.slog.Info("MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.")
		return nil, nil
	}
	switch {
	case strings.HasPrefix(text, "-NOMASTERLINK"), strings.HasPrefix(text, "-LOADING"), strings.HasPrefix(text, "-MASTERDOWN"), strings.HasPrefix(text, "-BUSY"):
		return nil, fmt.Errorf("%w: Master is currently unable to PSYNC but should be in the future: %s", errRefused, printable(text))
	case f.handed:
		l.r.failoverRejected(f)
		return nil, fmt.Errorf("%w: PSYNC FAILOVER answered %s", errRefused, printable(text))
	case strings.HasPrefix(text, "-"):
		l.r.slog.Info("Master does not support PSYNC or is in error state (reply: " + printable(text) + ")")
		if err := l.write([]byte("SYNC\r\n")); err != nil {
			return nil, err
		}
		return &fullResyncReply{}, nil
	}
	return nil, fmt.Errorf("%w: PSYNC answered %q", errRefused, printable(text))
}

// newStreamReader returns a reader of head, which was read ahead, and then of rest.
func newStreamReader(head []byte, rest io.Reader) *bufio.Reader {
	return bufio.NewReaderSize(io.MultiReader(bytes.NewReader(append([]byte(nil), head...)), rest), streamBuffer)
}

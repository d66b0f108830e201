package follow

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/role"
)

// streamBuffer is how many bytes are read from a primary at once.
const streamBuffer = 64 << 10

// errRefused ends the handshake after a refusal; the link is tried again.
var errRefused = errors.New("repl: the primary refused")

// A link is a replclient.Conn.
func (l *link) Read(b []byte) (int, error)  { return l.br.Read(b) }
func (l *link) Peek(n int) ([]byte, error)  { return l.br.Peek(n) }
func (l *link) Buffered() int               { return l.br.Buffered() }
func (l *link) Write(b []byte) (int, error) { return len(b), l.write(b) }

// ourVersion is what a replica sends in REPLCONF version. It accepts all that Valkey of that version does.
const ourVersion = "9.1.2"

// handshake introduces us and asks for the stream. It returns nil if the stream
// continues, else the full sync that follows.
func (l *link) handshake(s *local.Settings) (*replclient.Sync, error) {
	l.r.slog.Info("MASTER <-> REPLICA sync started")
	text, err := replclient.Ask(l, "PING")
	l.f.unreachable.Store(text == "")
	if text == "" {
		return nil, fmt.Errorf("repl: answer to PING: %w", err)
	}
	wantsLogin := strings.HasPrefix(text, "-NOAUTH") || strings.HasPrefix(text, "-NOPERM") || strings.HasPrefix(text, "-ERR operation not permitted")
	if text[0] != '+' && !wantsLogin {
		return nil, fmt.Errorf("%w: Error reply to PING from master: '%s'", errRefused, local.Printable(text))
	}
	l.r.slog.Info("Master replied to PING, replication can continue...")

	capa := []string{replclient.ReadsRDB17}
	if l.r.node.Cluster != nil {
		capa = append(capa, replclient.Unsharded)
	}
	if s.RDBChannel {
		capa = append(capa, replclient.OffersRDBChannel)
	}
	if s.DualChannel {
		capa = append(capa, replclient.OffersDualChannel)
	}
	if l.f.offersOverflow(s) {
		capa = append(capa, replclient.Overflow)
	}
	if l.f.hasCopyAtZero() {
		capa = append(capa, replclient.HasCopy)
	}
	var node []step
	if id := l.r.node.ID(); id != "" {
		node = append(node, optional("set-cluster-node-id", id))
	}
	if l.r.node.Cluster != nil {
		// A new, empty node may have the primary's address. A full sync with it would erase the shard.
		if id := l.r.node.Cluster.PrimaryID(); id != "" {
			node = append(node, optional("skein-primary-id", id))
		}
	}
	if err := l.introduce(s, step{args: replclient.Capabilities(capa...)}, node...); err != nil {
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
func (l *link) introduce(s *local.Settings, capa step, more ...step) error {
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
		switch text, err := replclient.Line(l); {
		case text == "":
			return fmt.Errorf("repl: answer to %s: %w", st.args[0], err)
		case text[0] != '-':
		case strings.HasPrefix(text, "-WRONGNODE"):
			return fmt.Errorf("%w: %s", errRefused, local.Printable(text))
		case st.must:
			l.r.slog.Warn("Unable to " + st.args[0] + " to MASTER: " + local.Printable(text))
			code, _, _ := strings.Cut(text[1:], " ") // the rest may repeat the password
			return fmt.Errorf("%w %s with %s", errRefused, st.args[0], local.Printable(code))
		default:
			l.r.slog.Info("(Non critical) Master does not understand REPLCONF " + st.args[1] + ": " + local.Printable(text))
		}
	}
	return nil
}

// psync asks the primary to continue where our history ends.
func (l *link) psync() (*replclient.Sync, error) {
	f, log := l.f, l.r.log
	id, off, _, whole := log.State()
	var from replclient.Position
	if whole && !f.full {
		from = replclient.Position{ID: id, Offset: off}
		l.r.slog.Info(fmt.Sprintf("Trying a partial resynchronization (request %s:%d).", id, off+1))
	}
	var options []string
	offers := l.r.role.State().Failover == role.Offered
	if offers {
		options = []string{"FAILOVER"}
	}
	next, err := replclient.PSync(l, from, options...)
	switch {
	case client.HasCode(err, "NOMASTERLINK", "LOADING", "MASTERDOWN", "BUSY"):
		return nil, fmt.Errorf("%w: Master is currently unable to PSYNC but should be in the future: -%s", errRefused, local.Printable(err.Error()))
	case offers && (client.Refused(err) || errors.Is(err, resp.ErrReply)):
		l.r.o.OfferRejected(f)
		return nil, fmt.Errorf("%w: PSYNC FAILOVER answered -%s", errRefused, local.Printable(err.Error()))
	case client.Refused(err):
		l.r.slog.Info("Master does not support PSYNC or is in error state (reply: -" + local.Printable(err.Error()) + ")")
		return &replclient.Sync{Kind: replclient.Full}, l.write([]byte("SYNC\r\n"))
	case err != nil:
		return nil, fmt.Errorf("repl: answer to PSYNC: %w", err)
	case next.Kind == replclient.Full:
		l.r.slog.Info(fmt.Sprintf("Full resync from master: %s:%d", next.ID, next.Offset))
	case next.Kind == replclient.Continue:
		l.r.slog.Info("Successful partial resynchronization with master.")
		current := f.IfCurrent(func() {
			if log.Rename(next.ID) {
				l.r.slog.Info("Master replication ID changed to " + next.ID)
				l.r.o.HistoryChanged()
			}
			log.SetComplete(true)
			l.r.failoverAccepted()
		})
		if !current {
			return nil, errClosed
		}
		l.r.slog.Info("MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.")
		return nil, nil
	}
	if offers {
		f.IfCurrent(l.r.failoverAccepted)
	}
	return &next, nil
}

// newStreamReader returns a reader of head, which was read ahead, and then of rest.
func newStreamReader(head []byte, rest io.Reader) *bufio.Reader {
	return bufio.NewReaderSize(io.MultiReader(bytes.NewReader(append([]byte(nil), head...)), rest), streamBuffer)
}

// hasCopyAtZero reports whether this replica has had a full sync from its primary, and no stream since.
func (f *Follower) hasCopyAtZero() bool {
	return !f.downSince.Time().IsZero() && f.r.log.Offset() == 0
}

// failoverAccepted ends a failover, if there is one, when the primary has accepted PSYNC. It is called
// through Follower.IfCurrent.
func (r *Replica) failoverAccepted() {
	if r.role.State().Failover == role.Offered {
		r.slog.Info("Failover succeeded, the target is the primary now")
		r.role.EndFailover()
	}
}

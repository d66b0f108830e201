package follow

import (
	"bufio"
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// syncBeside is a full sync whose snapshot comes over a second connection (see feed/side.go). When it
// returns without an error, l.br begins with the stream that has come meanwhile.
func (l *link) syncBeside(call *replclient.Sync, s *local.Settings) error {
	r := l.r
	r.node.Stops.Reach(local.StopBeforeSide)
	side, err := l.f.dial(s)
	if err != nil {
		return fmt.Errorf("repl: the connection for the snapshot: %w", err)
	}
	defer side.hangUp()
	l.aside.Store(true)
	limit := cmp.Or(s.SyncBuffer, s.OutputHard)
	var disk overflow
	if l.f.offersOverflow(s) {
		disk, limit = r.newOverflow(s), min(cmp.Or(limit, overflowMemory), overflowMemory)
	}
	ahead := newReadAhead(l.br, limit, &r.ahead, func() {
		if disk.limit > 0 {
			r.slog.Info("There is no room on disk for more changes during the full sync: the primary keeps the rest", "bytes", r.ahead.onDisk.Load())
			return
		}
		r.slog.Info(fmt.Sprintf(r.e.Env.Say("Replication buffer limit has been reached (%d bytes): the primary keeps the rest",
			"Replication buffer limit reached (%d bytes), stopping buffering"), limit))
	})
	ahead.disk, side.streamOnDisk = disk, disk.limit > 0
	var loaded atomic.Bool
	l.helpers.Go(func() {
		<-l.down
		side.hangUp()
		if side.streamOnDisk { // the primary may be gone, and these writes exist nowhere else
			if l.f.ctx.Err() == nil && r.e.Gates.Closed(gate.Loading) {
				r.slog.Warn("The link to the primary broke while its snapshot was loading. The writes received so far will still be applied")
			}
			select {
			case <-l.over:
			case <-l.f.ctx.Done():
			}
		}
		switch kept := ahead.drop(); {
		case kept && loaded.Load():
			r.slog.Warn("Master client was freed while streaming the replication buffer into the db")
		case l.f.ctx.Err() == nil && r.e.Gates.Closed(gate.Loading):
			r.slog.Warn("Aborting rdb channel sync while loading the RDB. After loading RDB, replica will try psync with master, if the RDB is whole.")
		}
	})

	next, err := side.askSnapshot(call, s)
	if err != nil {
		return err
	}
	r.node.Stops.Reach(local.StopAfterCut)
	joined := make(chan error, 1)
	l.helpers.Go(func() {
		var err error
		if call.Kind == replclient.DualChannel {
			err = l.askRest(next)
		}
		joined <- err
		if err != nil || (ahead.fill() != nil && !loaded.Load()) {
			l.hangUp()
		}
	})
	if err := side.fullSync(next, s); err != nil {
		return err
	}
	late := len(joined) == 0
	if err := <-joined; err != nil {
		return err
	}
	if late && call.Kind == replclient.DualChannel {
		r.slog.Info("Dual channel replication: Psync established after rdb load")
	}
	select {
	case <-l.down:
		if !side.streamOnDisk {
			return fmt.Errorf("repl: the stream was cut while its snapshot was loaded: %w", errClosed)
		}
	default:
	}
	loaded.Store(true)
	l.f.lastIO.Set(r.clock.Now())
	l.aside.Store(false)
	l.br = bufio.NewReaderSize(&replay{l: l, ahead: ahead}, streamBuffer)
	return nil
}

// replay reads a stream that begins with what was kept of it.
type replay struct {
	l     *link
	ahead *readAhead
	begun bool
}

func (p *replay) Read(b []byte) (int, error) {
	if r := p.l.r; !p.begun {
		p.begun = true
		r.slog.Info("MASTER <-> REPLICA sync: Starting to stream replication buffer into the db", "bytes", r.ahead.now.Load()+r.ahead.onDisk.Load())
		r.node.Stops.Reach(local.StopBeforeReplay)
	}
	if p.l.r.CatchingUp() {
		p.l.f.loadAt.Set(p.l.r.clock.Now()) // the primary may be waiting for room here
	}
	return p.ahead.Read(b)
}

// askSnapshot is the handshake of a side. It returns when the primary has made its cut.
func (l *link) askSnapshot(call *replclient.Sync, s *local.Settings) (next *replclient.Sync, err error) {
	role := []string{"REPLCONF", "capa", "eof", "rdb-only", "1", "rdb-channel", "1"}
	if call.Kind == replclient.RDBChannel {
		role = append(role, "main-ch-client-id", call.Client)
	}
	if err := l.introduce(s, step{role, true}); err != nil {
		return nil, err
	}
	var text string
	if next = new(replclient.Sync); call.Kind == replclient.RDBChannel {
		*next, err = replclient.PSync(l, replclient.Position{})
	} else {
		text, err = replclient.Ask(l, "SYNC")
	}
	if w := strings.Fields(text); len(w) == 4 && strings.HasPrefix(w[0], replclient.EndOff) {
		next.Position, next.Client = replclient.ParsePosition(w[1], w[0][len(replclient.EndOff):]), w[3]
	}
	if next.ID == "" {
		return nil, cmp.Or(err, fmt.Errorf("%w: the request for the snapshot was answered with %.100q", errRefused, text+next.Kind))
	}
	l.r.slog.Info(fmt.Sprintf("Full resync from master: %s:%d, over a second connection", next.ID, next.Offset))
	return next, nil
}

// askRest asks for the stream behind a snapshot, in Valkey's way.
func (l *link) askRest(next *replclient.Sync) error {
	// If the primary has given the place up, its backlog may still do.
	replclient.Ask(l, "REPLCONF", "set-rdb-client-id", next.Client)
	rest, err := replclient.PSync(l, next.Position)
	if err == nil && (rest.Kind != replclient.Continue || rest.ID != next.ID) {
		err = fmt.Errorf("%w: PSYNC behind the snapshot answered %s %s", errRefused, rest.Kind, rest.ID)
	}
	return err
}

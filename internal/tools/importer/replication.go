package importer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// replicationFeed reads a primary's replication stream, and marks the keys of each command in it.
// The stream has every write, whatever the command. It starts with a partial sync at the present
// offset, so the primary sends no snapshot.
type replicationFeed struct {
	s      *shard
	link   *link
	keys   *keyFinder
	id     string       // the replication ID
	offset atomic.Int64 // the commands up to here are marked
}

// errNoPartialSync says that a server does not continue its stream at its present offset.
var errNoPartialSync = errors.New("the server grants no partial sync")

const (
	syncAttempts = 3
	ackEvery     = time.Second
	pollEvery    = 5 * time.Millisecond
)

// openReplication connects to a shard's server as a replica.
func openReplication(ctx context.Context, s *shard) (*replicationFeed, error) {
	side, err := s.o.open(ctx, s.addr)
	if err != nil {
		return nil, err
	}
	f := &replicationFeed{s: s}
	if f.keys, err = newKeyFinder(side, func() (*link, error) { return s.o.open(ctx, s.addr) }); err == nil {
		err = errNoPartialSync
	}
	for n := 0; n < syncAttempts && errors.Is(err, errNoPartialSync); n++ {
		err = f.sync(ctx, side)
	}
	if err != nil {
		side.Close()
		return nil, err
	}
	return f, nil
}

// position is what INFO says about a server's replication stream.
type position struct {
	id      string
	offset  int64
	backlog bool
}

func readPosition(l *link) (position, error) {
	v, err := l.one("INFO", "replication")
	if err != nil {
		return position{}, err
	}
	info := client.Fields(v.Text())
	offset, err := strconv.ParseInt(info["master_repl_offset"], 10, 64)
	if err != nil || info["master_replid"] == "" {
		return position{}, fmt.Errorf("%w: INFO shows no replication ID and offset", errNoPartialSync)
	}
	return position{info["master_replid"], offset, info["repl_backlog_active"] == "1"}, nil
}

// sync makes one attempt at a partial sync.
func (f *replicationFeed) sync(ctx context.Context, side *link) error {
	at, err := readPosition(side)
	if err == nil && !at.backlog {
		err = f.createBacklog(ctx, side)
	}
	if err != nil {
		return err
	}
	l, err := f.handshake(ctx)
	if err != nil {
		return err
	}
	var v resp.Reply
	if at, err = readPosition(side); err == nil { // as late as possible, since the backlog may be small
		v, err = l.Ask(syncTime, "PSYNC", at.id, strconv.FormatInt(at.offset+1, 10))
	}
	if err == nil && strings.HasPrefix(v.Text(), "CONTINUE") {
		f.link, f.id = l, at.id
		f.offset.Store(at.offset)
		return l.SetDeadline(time.Time{})
	}
	l.Close()
	if client.Refused(err) {
		return fmt.Errorf("PSYNC: %w", err)
	}
	return errNoPartialSync // also after silence: a server that prepares a full sync may answer late
}

// syncTime is how long a server may take to grant a partial sync, or to create its backlog.
const syncTime = 3 * time.Second

// handshake opens a connection that is ready for PSYNC.
func (f *replicationFeed) handshake(ctx context.Context) (*link, error) {
	l, err := f.s.o.open(ctx, f.s.addr)
	if err != nil {
		return nil, err
	}
	if _, err := l.one("REPLCONF", "capa", "eof", "capa", "psync2", "capa", "skein-unsharded"); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// createBacklog makes a server that has had no replica keep its stream. Only a request for a full
// sync does that. The request asks for an empty snapshot, and is withdrawn at once.
func (f *replicationFeed) createBacklog(ctx context.Context, side *link) error {
	l, err := f.handshake(ctx)
	if err != nil {
		return err
	}
	defer l.Close()
	if _, err := l.one("REPLCONF", "rdb-filter-only", ""); err != nil && !client.Refused(err) { // since Redis 7
		return err
	}
	if _, err := l.Write(resp.AppendCommandStrings(nil, "PSYNC", "?", "-1")); err != nil {
		return err
	}
	answer := make(chan error, 1)
	go func() { // ends when l is closed
		v, _ := l.Next()
		answer <- v.Err()
	}()
	for late := time.After(syncTime); ; {
		if at, err := readPosition(side); err != nil || at.backlog {
			return err
		}
		select {
		case err := <-answer:
			if err != nil {
				return fmt.Errorf("PSYNC: %w", err)
			}
		case <-late:
			return errNoPartialSync
		case <-time.After(pollEvery):
		}
	}
}

func (f *replicationFeed) run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer f.keys.close()
	defer f.link.Close()
	go f.keepAlive(ctx)
	for {
		v, err := f.link.Next()
		if err != nil {
			return fmt.Errorf("%s: the replication link is lost: %w", f.s.addr, err)
		}
		if v.Kind != resp.Array || len(v.Elems) == 0 {
			return final{fmt.Errorf("%s: the replication stream holds something that is not a command; use --no-replication", f.s.addr)}
		}
		args := make([]string, len(v.Elems))
		for i, e := range v.Elems {
			args[i] = string(e.Str)
		}
		if err := f.mark(args); err != nil {
			return err
		}
		f.offset.Add(wireSize(args))
	}
}

// keepAlive keeps the primary from closing the link. It acknowledges offset 0, so that WAIT does
// not count this process as a copy of the data, and FAILOVER does not choose it.
func (f *replicationFeed) keepAlive(ctx context.Context) {
	t := time.NewTicker(ackEvery)
	defer t.Stop()
	for ack := resp.AppendCommandStrings(nil, "REPLCONF", "ACK", "0"); ; {
		if _, err := f.link.Write(ack); err != nil {
			return // run finds the connection broken too
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// mark notes what one command of the stream may have changed.
func (f *replicationFeed) mark(args []string) error {
	switch strings.ToLower(args[0]) {
	case "ping", "select", "multi", "exec", "replconf", "publish", "spublish", "script", "function":
		return nil
	case "flushdb", "flushall":
		f.s.markFlush()
		return nil
	}
	names, err := f.keys.written(args)
	if len(names) == 0 { // SWAPDB, or a command that may have changed any key
		f.s.swapped.Store(true)
	}
	for _, name := range names {
		f.s.markName(name)
	}
	return err
}

// wireSize returns the length of a command in the stream.
func wireSize(args []string) int64 {
	header := func(n int) int { return len("*\r\n") + len(strconv.Itoa(n)) }
	size := header(len(args))
	for _, arg := range args {
		size += header(len(arg)) + len(arg) + len("\r\n")
	}
	return int64(size)
}

// catchUp waits for the offset that the server reports now.
func (f *replicationFeed) catchUp(ctx context.Context) error {
	l, err := f.s.o.open(ctx, f.s.addr)
	if err != nil {
		return err
	}
	at, err := readPosition(l)
	l.Close()
	if err != nil {
		return err
	}
	if at.id != f.id {
		return errors.New(f.s.addr + " has begun another replication stream")
	}
	for last, since := int64(-1), time.Now(); ; {
		switch now := f.offset.Load(); {
		case now >= at.offset:
			return nil
		case now != last:
			last, since = now, time.Now()
		case time.Since(since) > replyTime:
			return errors.New(f.s.addr + " has stopped sending its replication stream")
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollEvery):
		}
	}
}

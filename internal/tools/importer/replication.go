package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/base/resp"
)

// replicationFeed reads a primary's replication stream, and marks the keys of each command in it.
// The stream has every write, whatever the command. It starts with a partial sync at the present
// offset, so the primary sends no snapshot.
type replicationFeed struct {
	s         *shard
	link      *client.Conn
	keys      *keyFinder
	id        string       // the replication ID
	elsewhere bool         // the stream has selected another database of a server that is also the target
	offset    atomic.Int64 // the commands up to here are marked

	onWrite func(command string) // may be nil
}

// errNoPartialSync says that a server does not continue its stream at its present offset.
var errNoPartialSync = errors.New("the server grants no partial sync")

const (
	syncAttempts = 3
	pollEvery    = 5 * time.Millisecond
)

// openReplication connects to a shard's server as a replica.
func openReplication(ctx context.Context, s *shard) (*replicationFeed, error) {
	side, err := s.o.open(ctx, s.addr)
	if err != nil {
		return nil, err
	}
	f := &replicationFeed{s: s}
	if f.keys, err = newKeyFinder(side, func() (*link, error) { return s.o.open(ctx, s.addr) }); err != nil {
		side.Close()
		return nil, err
	}
	for n := 0; n < syncAttempts && !client.Refused(err); n++ { // a small backlog may move on during the request
		var at replclient.Position
		if f.link, at, err = replclient.Follow(ctx, side.login, s.addr, at); err == nil {
			f.id, f.link.MaxBytes = at.ID, maxReply
			f.offset.Store(at.Offset)
			return f, nil
		}
	}
	side.Close()
	return nil, fmt.Errorf("%w: PSYNC: %w", errNoPartialSync, err)
}

func (f *replicationFeed) run(context.Context) error {
	defer f.keys.close()
	defer f.link.Close()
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

// mark notes what one command of the stream may have changed.
func (f *replicationFeed) mark(args []string) error {
	switch name := strings.ToLower(args[0]); name {
	case "ping", "multi", "exec", "replconf", "publish", "spublish", "script", "function":
		return nil
	case "select":
		f.elsewhere = f.s.o.isTarget && args[len(args)-1] != strconv.Itoa(f.s.o.db)
		return nil
	case "flushdb", "flushall":
		f.s.markFlush()
		return nil
	case "move", "copy", "swapdb": // they reach other databases
	default: // our own writes must not count as changes
		if f.elsewhere || (f.s.onlyExpires.Load() && slices.Contains([]string{"del", "unlink", "hdel", "srem"}, name)) {
			return nil
		}
	}
	if f.onWrite != nil {
		f.onWrite(args[0])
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
	info, err := f.s.o.info(ctx, f.s.addr, "replication")
	if err != nil {
		return err
	}
	at := replclient.PositionOf(info)
	if at.ID != f.id {
		return errors.New(f.s.addr + " has begun another replication stream")
	}
	for last, since := int64(-1), time.Now(); ; {
		switch now := f.offset.Load(); {
		case now >= at.Offset:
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

package backup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/types"
)

// maxBackoff is the longest pause between two snapshots that were not planned.
const maxBackoff = 10 * time.Minute

// fetch is what a snapshot in progress needs to be left alone.
type fetch struct {
	seq      int64 // in the name of its file
	logStart int64
}

// keepSnapshots fetches a snapshot whenever a shard has none, or an old one. A full sync is expensive
// for the server, so the pause doubles with each one that fails or has to be repeated early.
func (r *recorder) keepSnapshots(ctx context.Context, s *stream) {
	var lastSync time.Time
	var pause time.Duration // after lastSync, for a snapshot that is not planned
	var unwritable bool     // the archive caused the last failure
	useReplica := true
	for failures := 0; ctx.Err() == nil; sleep(ctx, pollEvery/4) {
		r.mu.Lock()
		n := len(s.snapshots)
		old := n > 0 && r.Follow && r.now().Sub(s.snapshots[n-1].Time) >= r.SnapshotEvery
		due := s.id != "" && !s.resumed && !r.failing && (n == 0 || old || s.renew)
		local := s.local
		r.mu.Unlock()
		if !due {
			continue
		} else if old && failures == 0 || time.Since(lastSync) > 2*maxBackoff {
			pause = 0
		} else if time.Since(lastSync) < pause {
			continue
		}
		if unwritable && r.archive.Probe(ctx, r.id) != nil {
			sleep(ctx, askTime)
			continue
		}
		var snap archive.Snapshot
		err := r.turns.run(ctx, local, func() error { return r.snapshot(ctx, s, &snap, useReplica) })
		if snap.Time != 0 {
			lastSync, pause = time.Now(), min(max(2*pause, time.Second/2), maxBackoff)
		}
		if archive.IsFull(err) {
			r.makeRoom(ctx)
		}
		switch unwritable = errors.As(err, new(archive.WriteError)); {
		case err == nil || ctx.Err() != nil:
			failures, useReplica = 0, true
		case unwritable && !r.Follow: // the requests have been repeated already
			r.fail(err)
		case unwritable:
			failures, pause = failures+1, max(pause, 15*time.Second)
			r.warn(err)
		default:
			failures, useReplica = failures+1, !useReplica || errors.Is(err, errOutdated)
			r.retry(ctx, err, failures)
		}
	}
}

var errOutdated = errors.New("the log cannot be replayed from it")

func (r *recorder) snapshot(ctx context.Context, s *stream, snap *archive.Snapshot, mayUseReplica bool) error {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	r.mu.Lock()
	if r.failing { // since this snapshot began to wait for its turn; it stays due
		r.mu.Unlock()
		return nil
	}
	*snap = archive.Snapshot{Shard: s.shard, Node: s.addr, LogStart: r.logEnd, Keys: map[int]int64{}}
	id, least, replicas := s.id, max(s.offset, s.floor), s.replicas
	place := archive.Place{ID: r.id, Seq: r.seq}
	s.fetching, s.received = &fetch{place.Seq, snap.LogStart}, 0
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		s.fetching = nil
		r.mu.Unlock()
	}()
	if i := slices.IndexFunc(replicas, func(addr string) bool { return mayUseReplica && r.inSync(ctx, addr, id, least) }); i >= 0 {
		snap.Node = replicas[i]
	}
	body, err := r.requestSnapshot(ctx, s, snap, id, least)
	if err == nil {
		err = r.writeSnapshot(ctx, place, snap, func(w io.Writer) error {
			return survey(io.TeeReader(body, w), snap)
		})
	}
	if err != nil {
		return fmt.Errorf("snapshot of %s: %w", snap.Node, err)
	}
	r.mu.Lock()
	for s.id == id && s.offset < snap.Offset && ctx.Err() == nil {
		r.mu.Unlock()
		sleep(ctx, pollEvery/10)
		r.mu.Lock()
	}
	switch {
	case s.id != id || s.retired || s.offset < snap.Offset:
		err = fmt.Errorf("the shard of %s failed over during its snapshot", snap.Node)
	case snap.Offset < s.floor:
		err = fmt.Errorf("snapshot of %s: %w: %s", snap.Node, errOutdated, s.broke)
	default:
		snap.Settings, snap.Revision, s.renew, s.broke = s.settings, s.revision, false, ""
		// A restore to just before a command must not use a snapshot that has the command.
		snap.Time = max(snap.Time, s.time+1)
		s.snapshots = append(s.snapshots, *snap)
		for needed := r.layouter.earliest(s); len(s.snapshots) > 2 && s.snapshots[1].Time <= needed; {
			s.snapshots = s.snapshots[1:]
		}
		r.edits = append(r.edits, func(b *archive.Backup) { b.Snapshots = append(b.Snapshots, *snap) })
	}
	r.mu.Unlock()
	if err != nil {
		return errors.Join(err, r.archive.Remove(ctx, r.id, snap.Name))
	}
	return nil
}

func (r *recorder) writeSnapshot(ctx context.Context, place archive.Place, snap *archive.Snapshot, write func(io.Writer) error) (err error) {
	place.MaxBytes = 2 * snap.Memory.Used // a compressed snapshot is normally far smaller than the data in memory
	snap.File, err = r.archive.Write(ctx, place, "shard-"+strconv.Itoa(snap.Shard), ".rdb", write)
	return err
}

// inSync reports whether a replica reaches an offset of a history within a second.
func (r *recorder) inSync(ctx context.Context, addr, id string, offset int64) bool {
	ctx, hangUp := context.WithTimeout(ctx, time.Second)
	defer hangUp()
	c, err := r.login.Open(ctx, addr)
	for a := (&answer{}); err == nil; sleep(ctx, 10*time.Millisecond) {
		if a.info, err = c.Info("replication"); a.info["master_link_status"] != "up" || a.info["master_replid"] != id {
			break
		}
		if a.number("master_repl_offset") >= offset {
			return true
		}
	}
	return false
}

// requestSnapshot returns the bytes of a new snapshot, and fills in its time, offset and dialect.
func (r *recorder) requestSnapshot(ctx context.Context, s *stream, snap *archive.Snapshot, id string, least int64) (io.Reader, error) {
	c, err := replclient.Observe(ctx, r.login, snap.Node)
	if err != nil {
		return nil, err
	}
	// Older servers refuse these. Valkey needs the version to send hashes with fields that expire.
	c.Ask(askTime, "REPLCONF", "rdb-only", "1")
	c.Ask(askTime, "REPLCONF", "rdb-no-compress", "1") // LZF is most of a server's work, and zstd follows anyway
	info, err := c.Info()
	if err != nil {
		return nil, err
	}
	snap.Memory = dataset.MemoryOf(info)
	if snap.Dialect = archive.DialectOf(info); info["valkey_version"] != "" && info["skein_version"] == "" {
		c.Ask(askTime, "REPLCONF", "version", "9.1.0")
	}
	c.SetLimit(client.ReplyTime)
	var core yield.Core
	src := readerFunc(func(p []byte) (int, error) {
		core.Offer()
		n, err := c.Read(p)
		r.mu.Lock()
		s.received += int64(n)
		r.mu.Unlock()
		return n, err
	})
	link := struct {
		*bufio.Reader
		io.Writer
	}{bufio.NewReaderSize(src, 2*readSize), c}
	granted, err := replclient.PSync(link, replclient.Position{})
	if err != nil || granted.ID != id || granted.Offset < least {
		return nil, cmp.Or(err, fmt.Errorf("the reply to PSYNC does not fit the replication stream: %v", granted.Position))
	}
	snap.Offset, snap.Time = granted.Offset, r.time()
	return replclient.OpenSnapshot(link)
}

// survey reads a snapshot to its end, which verifies its checksum, and counts its keys.
func survey(src io.Reader, snap *archive.Snapshot) error {
	rd := rdb.NewTypedReader(src, types.Table())
	for {
		switch event, err := rd.Next(); {
		case err != nil:
			return err
		case event == rdb.EventKey:
			snap.Keys[rd.DB()]++
		case event == rdb.EventAux:
			if name, value := rd.Aux(); string(name) == "repl-stream-db" {
				db, _ := strconv.Atoi(string(value))
				snap.DB = max(db, 0)
			}
		case event == rdb.EventEnd:
			_, err := io.Copy(io.Discard, src)
			return err
		}
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

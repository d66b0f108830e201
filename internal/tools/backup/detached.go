package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/indexcopy"
	"github.com/skeindb/skein/internal/types"
)

// isDetached reports whether the seed is a replica without a link to its primary.
func (r *recorder) isDetached(ctx context.Context) bool {
	ctx, hangUp := context.WithTimeout(ctx, askTime)
	defer hangUp()
	c, err := r.login.Open(ctx, r.seed)
	if err != nil {
		return false
	}
	info, _ := c.Info("replication") // the polls report a server that does not answer
	return detached(info)
}

func detached(info map[string]string) bool {
	return info["master_link_status"] == "down" && info["master_sync_in_progress"] != "1"
}

// saveDetached backs up a standalone replica whose primary is down.
func (c *committer) saveDetached(ctx context.Context) error {
	r, b := c.r, c.b
	snap, at, err := r.copyReplica(ctx, b.Place(), r.seed, 1)
	if err != nil {
		return err
	}
	all := archive.AllSlots()
	b.Detached, b.Shards, b.Snapshots, b.Streams = true, 1, []archive.Snapshot{snap}, []archive.Stream{at}
	c.extend(&span{from: snap.Time, to: r.time(), parts: []archive.Part{{Shard: 1, Slots: all.String()}}})
	return c.commit(ctx, time.Now(), true)
}

// copyReplica saves a snapshot of a replica whose primary is down, and which may hold the last copy of the data.
// Redis, Valkey and older releases then refuse PSYNC. But the data stands still, so SCAN and DUMP give one point in time.
func (r *recorder) copyReplica(ctx context.Context, place archive.Place, addr string, shard int) (snap archive.Snapshot, at archive.Stream, err error) {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	conn, err := r.login.Open(ctx, addr)
	if err != nil {
		return snap, at, err
	}
	info, err := conn.Info()
	if err != nil {
		return snap, at, fmt.Errorf("%s: INFO: %w", addr, err)
	} else if client.KeyspaceTotal(info, "keys") == 0 {
		return snap, at, fmt.Errorf("%s is a replica that has no keys and no link to its primary", addr)
	}
	at = archive.Stream{Shard: shard, Node: addr, ReplID: info["master_replid"], Offset: (&answer{info: info}).number("master_repl_offset")}
	snap = archive.Snapshot{Shard: shard, Node: addr, Time: r.time(), Dialect: archive.DialectOf(info), Memory: dataset.MemoryOf(info), Keys: map[int]int64{}}
	body, err := r.requestSnapshot(ctx, &stream{}, &snap, at.ReplID, at.Offset)
	write := func(w io.Writer) error { return survey(io.TeeReader(body, w), &snap) }
	if err != nil {
		write, err = func(w io.Writer) error { return dumpAll(conn, info, &snap, w) }, nil
		if r.cluster {
			_, err = conn.Ask(askTime, "READONLY")
		}
	}
	if err == nil {
		err = r.writeSnapshot(ctx, place, &snap, write)
	}
	if reply, ok := errors.AsType[replyError](err); ok && reply.Code() == "CLUSTERDOWN" {
		err = fmt.Errorf("%w; run CONFIG SET cluster-allow-reads-when-down yes on that replica, and repeat the backup", err)
	}
	if err != nil {
		err = fmt.Errorf("copy the keys of %s, a replica without a link to its primary: %w", addr, err)
	}
	return snap, at, err
}

// dumpAll writes the functions and keys of a server as an RDB. It fails if they change meanwhile.
func dumpAll(c *client.Conn, before map[string]string, snap *archive.Snapshot, dst io.Writer) error {
	d := &dumper{c: c, version: rdb.ArrayVersion}
	if needsNewestFormat(before) {
		d.version = rdb.NoEvictVersion
	}
	d.marked = d.version == rdb.NoEvictVersion && before["blessed_keys"] != "0"
	if snap.Dialect == archive.Valkey {
		d.version = rdb.ValkeyVersion
	}
	d.w = rdb.NewWriter(dst, rdb.WriterOptions{Version: d.version, Checksum: true})
	d.w.Pins(hashslot.PinsOf(before)) // w remembers an error
	if _, d.modern = before["number_of_libraries"]; d.modern && before["number_of_libraries"] != "0" {
		v, err := c.Ask(client.ReplyTime, "FUNCTION", "DUMP")
		if err == nil {
			err = rdb.EachFunction(v.Str, d.w.Function)
		}
		if err != nil {
			return fmt.Errorf("FUNCTION DUMP: %w", err)
		}
	}
	if n := before["search_number_of_indexes"]; n != "" && n != "0" && before["skein_version"] != "" {
		indexes, err := indexcopy.Dump(func(args ...string) (resp.Reply, error) { return c.Ask(client.ReplyTime, args...) })
		if err != nil {
			return fmt.Errorf("FT._DUMP: %w", err)
		}
		d.w.Aux(rdb.IndexesAux, string(indexes.Encode()))
	}
	for _, db := range slices.Sorted(maps.Keys(client.Keyspace(before, "keys"))) {
		if err := d.database(db); err != nil {
			return err
		}
		snap.Keys[db] = d.written
	}
	after, err := c.Info()
	if err != nil {
		return err
	}
	unchanged := []string{"master_replid", "master_repl_offset"}
	if before["slave_read_only"] == "0" {
		unchanged = append(unchanged, "rdb_changes_since_last_save")
	}
	if slices.ContainsFunc(unchanged, func(field string) bool { return before[field] != after[field] }) {
		return errors.New("its data has changed meanwhile; run the command again")
	}
	return d.w.Close()
}

// needsNewestFormat reports whether a server with these fields of INFO may have data that rdb.ArrayVersion cannot hold.
func needsNewestFormat(info map[string]string) bool {
	if needed, says := info["rdb_version_needed"]; says {
		return needed == strconv.Itoa(rdb.NoEvictVersion)
	}
	return compat.RDBVersionOf(info) >= rdb.NoEvictVersion
}

type dumper struct {
	c       *client.Conn
	w       *rdb.Writer
	version int
	modern  bool  // Redis 7 or later, which has functions and PEXPIRETIME
	written int64 // keys of the present database
	marked  bool  // BLESS may protect some keys
}

func (d *dumper) database(db int) error {
	if _, err := d.c.Ask(askTime, "SELECT", strconv.Itoa(db)); err != nil {
		return fmt.Errorf("SELECT: %w", err)
	}
	d.written = 0
	err := d.w.SelectDB(db, 0, 0)
	for cursor := ""; cursor != "0" && err == nil; {
		v, scanErr := d.c.Ask(client.ReplyTime, "SCAN", cmp.Or(cursor, "0"), "COUNT", "100")
		if scanErr != nil || len(v.Elems) != 2 {
			return fmt.Errorf("SCAN: %w", cmp.Or(scanErr, errors.New("unexpected reply")))
		}
		cursor, err = v.Elems[0].Text(), d.keys(v.Elems[1].Elems)
	}
	return err
}

func (d *dumper) keys(names []resp.Reply) error {
	askTTL, base := "PEXPIRETIME", int64(0)
	if !d.modern {
		askTTL, base = "PTTL", archive.TimeOf(time.Now()).Sub(0).Milliseconds()
	}
	var buf []byte
	for _, name := range names {
		buf = resp.AppendCommandStrings(resp.AppendCommandStrings(buf, askTTL, name.Text()), "DUMP", name.Text())
		if d.marked {
			buf = resp.AppendCommandStrings(buf, "BLESS", "GET", name.Text())
		}
	}
	if _, err := d.c.Write(buf); err != nil {
		return err
	}
	for _, name := range names {
		d.c.SetLimit(client.ReplyTime)
		ttl, ttlErr := d.c.Next()
		dump, dumpErr := d.c.Next()
		var marks resp.Reply
		if d.marked && dumpErr == nil {
			marks, dumpErr = d.c.Next()
		}
		if err := cmp.Or(ttlErr, dumpErr, ttl.Err(), dump.Err()); err != nil {
			return fmt.Errorf("key %.100q: %w", name.Str, err)
		} else if dump.Null { // it has expired
			continue
		}
		if err := marks.Err(); err != nil && !client.Is(err, client.NoSuchKey, client.UnknownCommand) {
			return fmt.Errorf("key %.100q: %w", name.Str, err)
		}
		k := rdb.Key{Name: name.Str, IdleSec: rdb.NoIdle, Freq: rdb.NoFreq, NoEvict: len(marks.Elems) > 0}
		if ttl.Int >= 0 {
			k.ExpireAtMs = base + ttl.Int
		}
		if err := d.key(&k, dump.Str); err != nil {
			return fmt.Errorf("key %.100q: %w", name.Str, err)
		}
	}
	return nil
}

func (d *dumper) key(k *rdb.Key, payload []byte) error {
	v, err := new(rdb.Payloads).Open(payload, types.Table())
	if err != nil {
		return err
	}
	body, err := rdb.CheckDump(payload)
	t := v.Type()
	if needs := t.MinVersion(); err != nil || body[0] != t.Byte() || needs > rdb.CommonVersion && (needs == rdb.ValkeyVersion) != (d.version == rdb.ValkeyVersion) {
		return errors.New("this value cannot be copied with DUMP; run BGSAVE on the replica, and keep its dump.rdb")
	}
	d.written++
	return d.w.Key(k, t, body[1:])
}

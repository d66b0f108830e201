package restorer

import (
	"fmt"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/tools/keywriter"
)

// maxPasses bounds how often the shards are cleared while slots keep moving.
const maxPasses = 5

// clear carries out --replace. Shards are cleared in turn, so keys can move from one that is still to come to
// one that is done. There is therefore a second pass, and further ones while the owners of slots change.
func (r *restore) clear() error {
	t := r.target
	for pass := 1; ; pass++ {
		var err error
		if r.Match == "" {
			err = t.flush(r.tally.deleted)
		} else {
			err = t.deleteMatches(r.Match, r.tally.deleted)
		}
		if err != nil || !t.Cluster {
			return err
		}
		now, err := t.look()
		if err != nil {
			return err
		}
		still := now.SameLayout(t.Target)
		if still && (pass > 1 || len(t.Primaries) == 1) {
			return nil
		} else if pass == maxPasses {
			r.out.Linef("Warning: slots keep moving, so some old keys may not have been deleted.")
			return nil
		}
		t = now
	}
}

// flush empties the one database, or deletes all keys and functions. It adds the keys that the target had to deleted.
func (t *target) flush(deleted map[int]int64) error {
	for _, p := range t.Primaries {
		var err error
		if t.oneDB {
			_, err = t.AskIn(t.db, p.Addr, "FLUSHDB")
		} else {
			_, err = t.Ask(p.Addr, "FLUSHALL")
		}
		for db, n := range client.Keyspace(p.Info, "keys") {
			if t.covers(db) && !client.Refused(err) { // without a reply, it has probably run
				deleted[db] += n
			}
		}
		if err != nil && !client.Is(err, client.NoSuchDatabase) { // it gets the database later
			return err
		}
	}
	if t.oneDB {
		return nil
	}
	return t.OnPrimaries("FUNCTION", "FLUSH")
}

// deleteMatches deletes the keys that match a pattern, and adds them to deleted.
func (t *target) deleteMatches(pattern string, deleted map[int]int64) error {
	w := t.writer(t.ctx)
	defer w.out.Close()
	for _, p := range t.Primaries {
		c, err := t.Login.Open(t.ctx, p.Addr)
		if err != nil {
			return err
		}
		defer c.Close()
		stop := t.Routes.Watch(t.ctx, p.Addr, func() { c.Close() })
		defer stop()
		info, err := c.Ask(client.ReplyTime, "INFO", "keyspace")
		if err != nil {
			return fmt.Errorf("%s: INFO: %w", p.Addr, err)
		}
		for db := range client.Keyspace(client.Fields(info.Text()), "keys") {
			if !t.covers(db) {
				continue
			}
			if _, err := c.Ask(client.ReplyTime, "SELECT", strconv.Itoa(db)); err != nil {
				return err
			}
			for cursor, done := "0", false; !done; done = cursor == "0" {
				v, err := c.Ask(client.ReplyTime, "SCAN", cursor, "MATCH", pattern, "COUNT", "1000")
				if err != nil {
					return fmt.Errorf("%s: SCAN: %w", p.Addr, err)
				} else if len(v.Elems) != 2 {
					return fmt.Errorf("%s: the reply to SCAN is malformed", p.Addr)
				}
				for _, name := range v.Elems[1].Elems {
					if err := w.send(keywriter.Command{DB: db, Slot: hashslot.Slot(name.Str)}, []byte("DEL"), name.Str); err != nil {
						return err
					}
					deleted[db]++
				}
				cursor = v.Elems[0].Text()
			}
		}
	}
	return w.finish()
}

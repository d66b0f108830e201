package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// preflight finds out, before anything is written, whether the import can succeed. It changes no
// data on either side.
func (r *round) preflight(ctx context.Context) error {
	targets := map[string]string{} // addresses by run_id
	for _, addr := range r.to.primaries() {
		info, err := r.to.info(ctx, addr, "default")
		if err != nil {
			return err
		}
		if cmp.Or(info["blessed_keys"], "0") != "0" {
			r.marks.Store(true)
		}
		targets[info["run_id"]] = addr
	}
	if err := r.from.checkOpenSlots(ctx); err != nil {
		return err
	}
	to := r.to.writer()
	defer to.close()
	for _, s := range r.from.shards {
		if err := r.preflightShard(ctx, s, to, targets); err != nil {
			return err
		}
	}
	if r.from.isTarget && (r.t.stopped || r.t.noReplication) {
		r.from.tracks = false // tracking and older releases cannot tell our own writes from changes
	}
	if r.t.stopped {
		return nil
	}
	err := r.pause(ctx, 0)
	if client.Refused(err) {
		return fmt.Errorf("the origin cannot pause writes (%w); run this with --stopped, and stop your writers before the hand-over", err)
	}
	return err
}

func (r *round) preflightShard(ctx context.Context, s *shard, to *writer, targets map[string]string) error {
	l, err := s.o.open(ctx, s.addr)
	if err != nil {
		return err
	}
	defer l.Close()
	v, err := l.one("INFO")
	if err != nil {
		return err
	}
	info := client.Fields(v.Text())
	id := info["run_id"]
	if addr, same := targets[id]; same && r.from.db != r.to.db {
		r.from.isTarget = true
	} else if same {
		return final{fmt.Errorf("the origin %s and the target %s are the same server; to copy one database into another, name both in URLs: redis://HOST:PORT/DB", s.addr, addr)}
	}
	if was, known := r.t.runIDs[s.addr]; known && was != id {
		return final{fmt.Errorf("%s has restarted and may have lost data that the target still has; check it, then run this again with --again", s.addr)}
	}
	r.t.runIDs[s.addr] = id
	if _, toolsApart := info["connected_tools"]; !toolsApart && r.from.tracks && !r.t.noReplication {
		r.warnOfWait(l, s.addr)
	}
	if l.oneDB && !(r.from.isTarget && r.from.dbNamed) {
		for db, n := range client.Keyspace(info, "keys") {
			if db == l.first || n == 0 {
				continue
			}
			if !r.from.dbNamed {
				return final{fmt.Errorf("the target's URL names one database, but %s also has keys in database %d; name the database to copy in the origin's URL", s.addr, db)}
			}
			r.t.say("Database %d of %s is not copied: the URL names database %d.", db, s.addr, l.first)
		}
	}
	sizes, err := databases(l)
	if err != nil {
		return err
	}
	for db := range sizes {
		if err := r.tryDatabase(ctx, l, to, db); err != nil {
			return err
		}
	}
	return nil
}

// warnOfWait warns if the clients of a server, which will count the import as a replica, wait for their replicas.
// The import must never confirm a write, because it is no copy that could take over.
func (r *round) warnOfWait(l *link, addr string) {
	const advice = "It will count this import as a replica that never confirms, so a WAIT for all replicas, as in each lock of Redisson, " +
		"will run into its timeout. To avoid that, press Ctrl-C and add --no-replication, with --again if keys have been copied."

	v, err := l.one("INFO", "commandstats")
	calls := client.Fields(v.Text())
	switch {
	case err != nil || len(calls) == 0:
		r.t.say("Cannot check whether clients of %s use WAIT. %s", addr, advice)
	case calls["cmdstat_wait"] != "" || calls["cmdstat_waitaof"] != "":
		r.t.say("Warning: clients of %s use WAIT. %s", addr, advice)
	}
}

// tryDatabase rehearses the copy of one key. That tests the rights on both sides, and whether the
// target reads the origin's DUMP format.
func (r *round) tryDatabase(ctx context.Context, from *link, to *writer, db int) error {
	name, found := "", false
	err := scan(from, db, func(names []string) error {
		if found = len(names) > 0; found {
			name = names[0]
			return errEnough
		}
		return nil
	})
	if !found {
		return err
	}
	var payload resp.Reply
	var refusal error
	reads := [][]string{{"TYPE", name}, {"EXISTS", name}, {r.from.expiryCommand(), name}, {"DUMP", name}}
	err = from.run(db, reads, func(i int, v resp.Reply) {
		if payload = v; v.Err() != nil {
			refusal = fmt.Errorf("%s: %s: %w", from.RemoteAddr(), reads[i][0], v.Err())
		}
	})
	if err != nil {
		return err
	} else if refusal != nil {
		return refusal
	}
	unused := name + ":" + rand.Text()
	writes := [][]string{{"UNLINK", unused}}
	if !payload.Null && len(payload.Str) <= transfer.LargestTrial { // with an expiry in the past, RESTORE checks the payload and stores nothing
		writes = append(writes, []string{"RESTORE", unused, "1", string(payload.Str), "ABSTTL"})
	}
	judge := func(i int, v resp.Reply) {
		if v.Err() != nil {
			refusal = fmt.Errorf("the target cannot take the key %q from %s: %s: %w", name, r.from.what, writes[i][0], v.Err())
		}
	}
	if err = to.run(ctx, db, writes, judge); client.Refused(err) { // the plan adds the database, or says that it is missing
		err = to.run(ctx, -r.to.db, writes, judge)
	}
	return cmp.Or(err, refusal)
}

// confirmLoss asks the operator before --again deletes keys that only the target has, or
// overwrites what other clients have written there.
func (r *round) confirmLoss(ctx context.Context) error {
	count := 0
	var some []key
	err := r.eachSurplusKey(ctx, func(_ *shard, k key) {
		if count++; len(some) < 10 {
			some = append(some, k)
		}
	})
	if err != nil {
		return err
	}
	if count > 0 {
		r.t.say("--again will delete %s from %s that the origin does not have: %s", keysText(count), r.to.addr, names(some))
	}
	switch writes, err := r.to.foreignWrites(ctx); {
	case client.Refused(err):
		r.t.say("Cannot check whether other clients have written to the target (%v). --again replaces its values with the origin's.", err)
	case err != nil:
		return err
	case len(writes) > 0:
		if len(writes) > 5 {
			writes = append(writes[:5], fmt.Sprintf("and %d more", len(writes)-5))
		}
		r.t.say("Other clients have written to the target (%s). --again replaces their values with the origin's.", strings.Join(writes, ", "))
	case count == 0:
		return nil
	}
	if r.t.yes {
		return nil
	}
	fmt.Fprint(r.t.out, "Proceed? Type yes: ")
	answers := make(chan string, 1)
	go func() {
		line, _ := r.t.in.ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case answer := <-answers:
		if answer != "yes" && answer != "y" {
			return final{errors.New("nothing was changed; add --yes to proceed without being asked")}
		}
	}
	return nil
}

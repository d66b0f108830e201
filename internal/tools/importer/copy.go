package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// groupBytes is how much memory the values may have that are asked for at once.
const groupBytes = 4 << 20

// worker copies keys from one shard until its work ends.
func (r *round) worker(ctx context.Context, s *shard) error {
	from, err := s.o.open(ctx, s.addr)
	if err != nil {
		return err
	}
	defer from.Close()
	to := r.to.writer()
	defer to.close()
	for {
		batch := s.take()
		if batch == nil {
			return nil
		}
		if err := r.copy(ctx, s, from, to, batch); err != nil {
			return err
		}
		s.done(batch)
	}
}

// copy makes keys of one database at the target what they are at the origin.
func (r *round) copy(ctx context.Context, s *shard, from *link, to *writer, batch []key) error {
	r.forgetBuckets(batch)
	db := batch[0].db
	ask := make([][]string, 0, 3*len(batch))
	expiry := r.from.expiryCommand()
	for _, k := range batch {
		ask = append(ask, []string{"MEMORY", "USAGE", k.name}, []string{expiry, k.name}, []string{"TYPE", k.name})
	}
	sizes, times := make([]int64, len(batch)), make([]int64, len(batch))
	kinds := make([]string, len(batch))
	var failed error
	err := from.run(db, ask, func(i int, v resp.Reply) {
		switch n := i / 3; {
		case client.HasCode(v.Err(), "MOVED"):
			failed = errTopology
		case i%3 == 0:
			if sizes[n] = v.Int; v.Err() != nil {
				sizes[n] = groupBytes / 16 // it does not say
			}
		case v.Err() != nil:
			failed = fmt.Errorf("%s: %s %q: %w", from.RemoteAddr(), ask[i][0], batch[n].name, v.Err())
		case i%3 == 2:
			kinds[n] = v.Text()
		case v.Int >= 0:
			times[n] = max(v.Int, 1) // to RESTORE, 0 means no expiry
			r.expiring.Store(true)
		}
	})
	if err := errors.Join(err, failed); err != nil {
		return err
	}
	s.locked(func() {
		for i, k := range batch {
			if kinds[i] == "stream" {
				s.streams[k] = struct{}{}
			} else {
				delete(s.streams, k)
			}
		}
	})
	for first := 0; first < len(batch); {
		last, size := first, int64(0)
		for ; last < len(batch) && (last == first || size+sizes[last] <= groupBytes); last++ {
			size += sizes[last]
		}
		if err := r.copyGroup(ctx, from, to, batch[first:last], times[first:last], sizes[first:last]); err != nil {
			return err
		}
		first = last
	}
	var series []key
	for i, k := range batch {
		if kinds[i] == seriesType {
			series = append(series, k)
		}
	}
	if len(series) == 0 {
		return nil
	}
	return r.copyRules(ctx, s, from, to, series)
}

// errTopology says that slots of the origin have moved.
var errTopology = errors.New("slots of the origin have moved")

func (r *round) copyGroup(ctx context.Context, from *link, to *writer, group []key, times, sizes []int64) error {
	dumps := make([][]string, len(group))
	for i, k := range group {
		dumps[i] = []string{"DUMP", k.name}
	}
	writes := make([][]string, len(group))
	var makeWay [][]string
	var failed error
	err := from.run(group[0].db, dumps, func(i int, v resp.Reply) {
		switch name := group[i].name; {
		case v.Err() != nil:
			failed = fmt.Errorf("%s: DUMP: %w", from.RemoteAddr(), v.Err())
		case v.Null:
			writes[i] = []string{"UNLINK", name}
		default:
			writes[i] = []string{"RESTORE", name, strconv.FormatInt(times[i], 10), string(v.Str), "REPLACE"}
			if r.from.expires && times[i] != 0 {
				writes[i] = append(writes[i], "ABSTTL")
			}
			if max(int64(len(v.Str)), sizes[i]) > transfer.LargeKey {
				makeWay = append(makeWay, []string{"UNLINK", name})
			}
		}
	})
	if err := errors.Join(err, failed); err != nil {
		return err
	}

	marks, err := r.markCommands(from, group)
	if err != nil {
		return err
	}
	if slices.Max(sizes) > groupBytes { // the check for room allows for the copies of only one such value
		r.sendingLarge.Lock()
		defer r.sendingLarge.Unlock()
	}
	if len(makeWay) > 0 {
		err := to.run(ctx, group[0].db, makeWay, func(int, resp.Reply) {}) // if one is refused, RESTORE still replaces the key
		if err != nil {
			return err
		}
	}
	var commands [][]string
	var of []key
	for i, k := range group { // each mark follows its value at once, since the key could be evicted in between
		commands, of = append(commands, writes[i]), append(of, k)
		if marks != nil && writes[i][0] != "UNLINK" {
			commands, of = append(commands, marks[i]), append(of, k)
		}
	}
	return to.run(ctx, group[0].db, commands, func(i int, v resp.Reply) {
		isMark := i > 0 && of[i] == of[i-1]
		switch err := v.Err(); {
		case isMark && client.Is(err, client.NoSuchKey): // it has expired
		case err != nil:
			r.refuse(of[i], err)
		case !isMark:
			r.copied.Add(1)
		}
	})
}

// markCommands returns for each key the command that gives it the origin's protection from eviction.
// DUMP leaves that out, and RESTORE keeps the one that the key had. It returns nil if no key needs one.
func (r *round) markCommands(from *link, group []key) (commands [][]string, err error) {
	marked := make([]bool, len(group))
	if r.from.blesses {
		ask := make([][]string, len(group))
		for i, k := range group {
			ask[i] = []string{"BLESS", "GET", k.name}
		}
		var failed error
		err := from.run(group[0].db, ask, func(i int, v resp.Reply) {
			marked[i] = len(v.Elems) > 0
			if err := v.Err(); err != nil && !client.Is(err, client.NoSuchKey, client.UnknownCommand) { // hosted services lack it
				failed = fmt.Errorf("%s: BLESS GET: %w", from.RemoteAddr(), err)
			}
		})
		if err := errors.Join(err, failed); err != nil {
			return nil, err
		}
	}

	if slices.Contains(marked, true) {
		r.marks.Store(true)
	}
	if !r.marks.Load() {
		return nil, nil
	}
	for i, k := range group {
		action := "CLEAR"
		if marked[i] {
			action = "SET"
		}
		commands = append(commands, []string{"BLESS", action, k.name, "NO-EVICT"})
	}
	return commands, nil
}

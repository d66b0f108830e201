package restorer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/keywriter"
	"github.com/skeindb/skein/internal/types"
)

// draft is a value that is too large for one command. It is built under another name, so that the key's own name never
// has a part of it, and whatever has that name is either whole or the user's. If the target does not allow
// that, it is built in place.
type draft struct {
	w   *writer
	out *writer // sends its commands, and outlives an interruption by discardTime
	key *dataset.Key
	// Its names, in the key's slot. A replica that is promoted has the second only if it has got all of the value.
	partial, complete string
	begun             bool // something may exist under those names
	begunInPlace      bool
	expires           bool // while it is partial
}

// draftLifetime is the TTL of a partial draft. It also shows that the draft was not evicted and begun again halfway.
// Under a volatile-* policy a TTL would invite eviction, so there the draft has none, and its length is checked instead.
const draftLifetime = 7 * 24 * time.Hour

// discardTime is how long a restore that has failed or is interrupted tries to delete a draft.
const discardTime = 10 * time.Second

var errDraftLost = errors.New("the target has evicted or deleted a part of it")

// rebuild creates a value with the commands of its type, one after the other.
func (w *writer) rebuild(k *dataset.Key, expiry []byte) error {
	if err := w.finish(); err != nil { // a refusal of an earlier key must not be taken for one of the draft
		return err
	}

	// An interruption lets the current command finish, which could otherwise create the draft again after its deletion.
	ctx, hangUp := context.WithCancel(context.WithoutCancel(w.ctx))
	defer hangUp()
	hangUpSoon := func() { time.AfterFunc(discardTime, hangUp) }
	defer context.AfterFunc(w.ctx, hangUpSoon)()
	out := w.t.writer(ctx)
	out.out.AwaitRoom = w.out.AwaitRoom

	d := draft{w: w, out: out, key: k, expires: !w.plan.Policy(w.t.Primaries[w.t.Owners[w.t.slotOf(k)]], k.DB).Volatile()}
	d.partial, d.complete = draftNames(k.Name)
	for try := 1; ; try++ { // the commands can be repeated only as a whole
		kept, err := d.restore(string(expiry))
		if err == nil {
			w.sent[k.DB]++
			if kept {
				w.kept[k.DB]++
			}
			return nil
		}

		repeatable := errors.Is(err, keywriter.ErrUncertain) || errors.Is(err, errDraftLost)
		if !repeatable || try == maxAttempts {
			hangUpSoon()
			d.discard()
			return err
		}
	}
}

// discard deletes a draft that will not be finished. Without a TTL, it could keep the target full for ever.
func (d *draft) discard() {
	if !d.begun {
		return
	}
	if _, err := d.out.ask(keywriter.Command{DB: d.key.DB, Slot: hashslot.Slot(d.key.Name), Bytes: resp.AppendCommandStrings(nil, "DEL", d.partial, d.complete)}); err != nil {
		d.w.progress.Linef("Warning: database %d may still have an unfinished value as %q or %q, which takes memory until you delete it or repeat the restore: %v.",
			d.key.DB, d.partial, d.complete, err)
	}
}

// noteDrafts records the draft names of an adapted key, if this run or an earlier one with a lower limit builds it in pieces.
func (n *needs) noteDrafts(k *dataset.Key, whole bool) {
	const margin = 2 // the size depends a little on the shift of the TTLs
	if !whole || (k.Type.HasElementTTLs() && len(k.Name)+len(k.Body) > leastBulkLimit/margin) {
		partial, complete := draftNames(k.Name)
		n.drafts[dbKey{k.DB, partial}], n.drafts[dbKey{k.DB, complete}] = true, true
	}
}

// removeDrafts deletes what a killed run has left.
func (r *restore) removeDrafts(ctx context.Context) error {
	w := r.target.writer(ctx)
	defer w.out.Close()
	for k := range r.needs.drafts {
		_, err := w.ask(keywriter.Command{DB: k.db, Slot: hashslot.Slot([]byte(k.name)), Bytes: resp.AppendCommandStrings(nil, "DEL", k.name)})
		if err != nil && !client.HasCode(err, "NOPERM", "ERR") { // such a target gets no drafts
			return err
		}
	}
	return nil
}

func draftNames(key []byte) (partial, complete string) {
	return draftName(key, "partial"), draftName(key, "complete")
}

// draftName begins with the key's name, so that the same ACL patterns allow it. Each run gets the same one, and so
// removes what an interrupted run has left.
func draftName(key []byte, stage string) string {
	stem, slot := fmt.Appendf(nil, "%s:skein-restore-%s-", key, stage), hashslot.Slot(key)
	for n, name := int64(0), stem; ; n++ {
		name = strconv.AppendInt(name[:len(stem)], n, 36)
		if hashslot.Slot(name) == slot {
			return string(name)
		}
	}
}

// restore makes one attempt, and reports whether the target has kept a key of its own instead.
func (d *draft) restore(expiry string) (kept bool, err error) {
	name, adding := string(d.key.Name), d.w.kept != nil
	if !adding || d.begunInPlace {
		if _, err := d.do("DEL", name); err != nil { // there may be no room for both
			return false, err
		}
	}

	err = d.rehearse()
	inPlace := client.HasCode(err, "NOPERM", "ERR")
	d.begun = !inPlace
	if err != nil && !inPlace {
		return false, err
	}
	if adding {
		found, err := d.do("EXISTS", name)
		if err == nil && found > 0 && inPlace && d.w.afterUnfinished {
			err = fmt.Errorf("an unfinished restore may have written only a part of the key %.100q. Delete that key to have it restored, "+
				"or delete %s to keep all keys as they are", name, markerKey)
		}
		if err != nil || found > 0 {
			return true, err
		}
	}
	d.begunInPlace = inPlace
	if inPlace {
		return false, d.fill(name, expiry)
	}

	if err := d.fill(d.partial, expiry); err != nil {
		return false, err
	}
	if _, err := d.rename("RENAME", d.partial, d.complete); err != nil {
		return false, err
	}
	now, err := d.w.t.lookPatiently()
	if err != nil {
		return false, err
	}
	if now.CheckPrimaries(d.w.t.Target) != nil { // the successor may lack commands from the middle
		return false, errReplaced
	}

	if !adding {
		_, err := d.rename("RENAME", d.complete, name)
		return false, err
	}
	if renamed, err := d.rename("RENAMENX", d.complete, name); err != nil || renamed > 0 {
		return false, err
	}
	unused, err := d.do("DEL", d.complete)
	return unused > 0, err
}

// rehearse takes an empty string through the steps of a draft, and so shows whether the target allows their commands and
// names. It also removes what an earlier attempt has left.
func (d *draft) rehearse() error {
	p := d.partial
	steps := [][]string{{"DEL", d.complete}, {"DEL", p}, {"SET", p, ""}, {"PERSIST", p}, {"RENAME", p, p}, {"RENAMENX", p, p}, {"PEXPIRE", p, "1"}, {"DEL", p}}
	for _, step := range steps {
		_, err := d.do(step...)
		if client.Refused(err) {
			_, left := d.do("DEL", p)
			return cmp.Or(left, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// fill writes the value under a name. The TTLs of fields come last, because one that has passed can delete the key.
func (d *draft) fill(name, expiry string) error {
	var commands bytes.Buffer
	if err := rdb.Rewrite(&commands, types.Table(), []byte(name), d.key.Type, d.key.Body); err != nil {
		return err
	}

	expiring, length := false, lengthCheck{}
	send := func(fieldTTLs bool) error {
		return new(archive.Splitter).Commands(commands.Bytes(), func(argv [][]byte, _ []byte) error {
			if setsTTL := archive.Is(argv[0], "hpexpireat") || archive.Is(argv[0], "spexpireat"); setsTTL != fieldTTLs {
				return nil
			}
			reply, err := d.run(resp.AppendCommand(nil, argv...))
			length.add(argv, reply)
			if err == nil && name == d.partial && d.expires && !expiring {
				expiring = true
				err = d.expect(1, "PEXPIRE", d.partial, strconv.FormatInt(draftLifetime.Milliseconds(), 10))
			}
			return err
		})
	}
	if err := send(false); err != nil {
		return err
	}
	if name == d.partial {
		if err := d.checkWhole(length); err != nil {
			return err
		}
	}
	if err := send(true); err != nil || d.key.ExpireAtMs == 0 {
		return err
	}
	_, err := d.do("PEXPIREAT", name, expiry)
	return err
}

// checkWhole returns errDraftLost if the partial draft has been deleted since its first command.
func (d *draft) checkWhole(length lengthCheck) error {
	if d.expires {
		return d.expect(1, "PERSIST", d.partial)
	}
	if length.command == "" {
		return nil
	}

	err := d.expect(length.elements, length.command, d.partial)
	if client.HasCode(err, "NOPERM", "ERR") { // a restore needs no right to read, and only a client can have deleted this draft
		return nil
	}
	return err
}

// rename accepts that a draft has expired or was evicted as a whole, as any restored key may.
func (d *draft) rename(command, from, to string) (int64, error) {
	reply, err := d.do(command, from, to)
	if client.HasCode(err, "ERR") {
		found, unknown := d.do("EXISTS", from)
		if unknown == nil && found == 0 {
			return 0, nil
		}
	}
	return reply, err
}

// expect runs a command that has a known reply unless the draft has been lost.
func (d *draft) expect(want int64, args ...string) error {
	reply, err := d.do(args...)
	if err == nil && reply != want {
		return fmt.Errorf("key %.100q: %w", d.key.Name, errDraftLost)
	}
	return err
}

func (d *draft) do(args ...string) (int64, error) {
	return d.run(resp.AppendCommandStrings(nil, args...))
}

func (d *draft) run(command []byte) (int64, error) {
	if err := d.w.ctx.Err(); err != nil {
		return 0, err
	}
	return d.out.ask(keywriter.Command{DB: d.key.DB, Slot: hashslot.Slot(d.key.Name), Bytes: command, Once: true})
}

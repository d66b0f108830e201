package restorer

import (
	"bytes"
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
// has a part of it, and whatever has that name is either whole or the user's.
type draft struct {
	w   *writer
	key *dataset.Key
	// Its names, in the key's slot. A replica that is promoted has the second only if it has got all of the value.
	partial, complete string
}

// draftLifetime is the TTL of a partial draft. It also shows that the draft was not evicted and begun again halfway.
const draftLifetime = 7 * 24 * time.Hour

var errDraftLost = errors.New("the target has evicted or deleted a part of it")

// rebuild creates a value with the commands of its type, one after the other.
func (w *writer) rebuild(k *dataset.Key, expiry []byte) error {
	d := draft{w, k, draftName(k.Name, "partial"), draftName(k.Name, "complete")}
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
			return err
		}
		w.out.Close()
	}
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
func (d draft) restore(expiry string) (kept bool, err error) {
	name, adding := string(d.key.Name), d.w.kept != nil
	for _, leftover := range []string{d.partial, d.complete} {
		if _, err := d.do("DEL", leftover); err != nil {
			return false, err
		}
	}
	if adding {
		found, err := d.do("EXISTS", name)
		if err != nil || found > 0 {
			return true, err
		}
	} else if _, err := d.do("DEL", name); err != nil { // there may be no room for both
		return false, err
	}

	if err := d.fill(expiry); err != nil {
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

// fill writes the partial draft. The TTLs of fields come last, because one that has passed can delete the draft.
func (d draft) fill(expiry string) error {
	var commands bytes.Buffer
	if err := rdb.Rewrite(&commands, types.Table(), []byte(d.partial), d.key.Type, d.key.Body); err != nil {
		return err
	}

	begun := false
	send := func(fieldTTLs bool) error {
		return new(archive.Splitter).Commands(commands.Bytes(), func(argv [][]byte, _ []byte) error {
			if archive.Is(argv[0], "hpexpireat") != fieldTTLs {
				return nil
			}
			_, err := d.run(resp.AppendCommand(nil, argv...))
			if err == nil && !begun {
				begun = true
				err = d.expect("PEXPIRE", d.partial, strconv.FormatInt(draftLifetime.Milliseconds(), 10))
			}
			return err
		})
	}
	if err := send(false); err != nil {
		return err
	}
	if err := d.expect("PERSIST", d.partial); err != nil {
		return err
	}
	if err := send(true); err != nil || d.key.ExpireAtMs == 0 {
		return err
	}
	_, err := d.do("PEXPIREAT", d.partial, expiry)
	return err
}

// rename accepts that a draft has expired or was evicted as a whole, as any restored key may.
func (d draft) rename(command, from, to string) (int64, error) {
	reply, err := d.do(command, from, to)
	if client.HasCode(err, "ERR") {
		found, unknown := d.do("EXISTS", from)
		if unknown == nil && found == 0 {
			return 0, nil
		}
	}
	return reply, err
}

// expect runs a command that replies 1 unless the draft has been lost.
func (d draft) expect(args ...string) error {
	reply, err := d.do(args...)
	if err == nil && reply != 1 {
		return fmt.Errorf("key %.100q: %w", d.key.Name, errDraftLost)
	}
	return err
}

func (d draft) do(args ...string) (int64, error) {
	return d.run(resp.AppendCommandStrings(nil, args...))
}

func (d draft) run(command []byte) (int64, error) {
	err := d.w.run(keywriter.Command{DB: d.key.DB, Slot: hashslot.Slot(d.key.Name), Bytes: command, Once: true})
	return d.w.lastReply.Int, err
}

// draftCommands are examples of what any draft needs, for the check of the user's rights.
func draftCommands() [][]string {
	return [][]string{{"PEXPIRE", markerKey, "1"}, {"PERSIST", markerKey}, {"RENAME", markerKey, markerKey}, {"RENAMENX", markerKey, markerKey}}
}

package follow

import (
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/store"
)

// A Redis primary deletes the keys of moved slots with TRIMSLOTS. Valkey, Redis before 8.4 and
// older releases could not load an append-only file with that command, so the file gets DELs.

// noteDrop collects a DEL for each key of a slot that the running command is about to empty.
func (a *applier) noteDrop(slot uint16) {
	st := a.l.r.e.Store
	if tap, _ := a.l.r.log.TapState(); tap == nil {
		return // none can be set that needs this command: its base would begin after it
	}
	for db := range st.DBs() {
		if st.DB(db).SlotLen(slot) == 0 {
			continue
		}
		if len(a.dropped) == 0 || a.droppedDB != db {
			a.dropped, a.droppedDB = resp.AppendSelect(a.dropped, db), db
		}
		for pos, first := uint64(0), true; first || pos != 0; first = false {
			pos = st.DB(db).ScanSlot(slot, pos, 1, func(o *store.Obj) {
				a.dropped = resp.AppendCommand(a.dropped, []byte("DEL"), o.Key())
			})
		}
	}
}

// keepDropped passes those DELs on to the tap. They become one transaction, because the stream has no
// offset between them. db was selected before the command.
func (a *applier) keepDropped(db int) {
	if len(a.dropped) == 0 {
		return
	}
	inTransaction := len(a.tapped) > 0
	if !inTransaction {
		a.tapDB, a.tapped = db, resp.AppendCommandStrings(a.tapped, "MULTI")
	}
	a.tapped = resp.AppendSelect(append(a.tapped, a.dropped...), a.l.session.DBIndex())
	if !inTransaction {
		a.tapped = resp.AppendCommandStrings(a.tapped, "EXEC")
	}
}

package engine

import "github.com/skeindb/skein/internal/command"

// A slot that moves key by key does so one database after the other. So it matters in which
// database a command looks for its keys.

// eachQueued visits the commands of the transaction with the database that each will run in.
func (s *Session) eachQueued(visit func(q queued, db int)) {
	db := s.dbIndex
	for _, q := range s.multi.queue {
		if q.spec.Full != "select" {
			visit(q, db)
		} else if n, ok := command.ParseInt(q.argv[1]); ok && n >= 0 && n < int64(s.e.Store.DBs()) {
			db = int(n)
		}
	}
}

// queuedPresent is Query.Present for EXEC.
func (s *Session) queuedPresent() (existing, missing int) {
	o := s.ctx.Obj(0)
	s.eachQueued(func(q queued, db int) {
		if q.spec.Flags&command.PubSubFlag != 0 {
			return
		}
		q.spec.EachKey(q.argv, func(arg int, _ command.KeyFlags) {
			if k := command.MakeKey(arg, q.argv[arg]); s.e.Store.DB(db).Find(k.Slot, k.Hash, q.argv[arg], o) && !o.Expired(s.ctx.Now) {
				existing++
			} else {
				missing++
			}
		})
	})
	return existing, missing
}

// crossesDBs reports whether the planned command carries a key into another database.
func (s *Session) crossesDBs(spec *command.Spec) (crosses bool) {
	switch {
	case spec == s.e.exec:
		s.eachQueued(func(q queued, db int) { crosses = crosses || leavesDB(q, db) })
		return crosses
	case s.InMulti() && !s.multi.running:
		return false // EXEC is asked
	}
	return leavesDB(queued{spec, s.ctx.Argv}, s.dbIndex)
}

func leavesDB(q queued, db int) (leaves bool) {
	if q.spec.Full != "copy" {
		return q.spec.Full == "move"
	}
	for i := 3; i+1 < len(q.argv); i++ {
		if n, ok := command.ParseInt(q.argv[i+1]); ok && command.Word(q.argv[i], "db") {
			leaves = n != int64(db)
		}
	}
	return leaves
}

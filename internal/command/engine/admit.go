package engine

import (
	"strings"

	"github.com/skeindb/skein/internal/command/route"

	"github.com/skeindb/skein/internal/command"
)

// A transaction or a script keeps the terms and the rights that it was admitted with until it ends; only its
// own commands change them. A script on undeclared keys may wait again, and then reads the clock again
// (Script.catchUp). If it has seen keys by then, expiry still goes by the old time, and only new TTLs count
// from the new one (Ctx.TTLStart).

// admit decides whether the planned command may run. It does so for every command that can
// wait: one on its own, one that a transaction queues, and EXEC, which stands for its whole
// queue. (Parked commands are checked by retry, under another command's locks, and a
// script's calls by Script.run, under the script's.)
//
// It takes the locks first, so that nothing it finds can change before the command has run.
// Everything that the command goes by is decided here, after its last wait: the time, the
// database, and whether the user's rights and the script's properties are still those that it
// was planned with. Then admit checks where the keys are, since clients must learn that a slot
// has moved even from a node that would refuse them, and then the gates. A command that has to
// wait does so without locks, and is then checked from the start.
//
// If ok is true, the command holds its locks and runs under s.terms. Otherwise it has
// been answered, or the session must end. A command that is only queued takes just the locks of its
// own keys. again says that the command has waited since the clock was read.
func (s *Session) admit(spec *command.Spec, queue, again bool) (ok bool) {
	c, e, l := &s.ctx, s.e, &s.held
	patient := spec.Flags&command.AllowBusy != 0 || s.special&specialPrimary != 0
	plain := len(c.Keys) == 1 && locksOnlyKeys(spec) && plainCommand(spec)
	s.deferral.allowed = plain && !queue
	alone := false          // the command must not run beside a script on undeclared keys
	var settled *route.View // no script uses an older view than this
	for evicted := false; ; again = true {
		if e.scripts.Load() != 0 && !patient && s.toldBusy(spec) {
			s.refuse(spec, errBusy)
			return false
		}
		pins := e.Store.PinChanges()
		if pins != 0 {
			s.placeKeys(spec, queue)
		}
		waited := false
		if plain && e.Store.TryLockFor(s.ownDeferred(), c.Keys[0].Slot) { // the usual case of lockFor
			l.kind, l.slot, l.global = heldSlot, c.Keys[0].Slot, false
		} else {
			s.flushDeferred()
			if waited, ok = s.lockFor(spec, queue, patient, alone); !ok {
				s.refuse(spec, errBusy)
				return false
			}
		}
		if !queue && (spec.Flags&command.Linked != 0 || l.scripts != nil || spec == e.exec) && e.Env.MayLink(e.Store) {
			widened, ok := s.lockLinks(spec, patient)
			if !ok {
				l.unlock(e.Store)
				s.refuse(spec, errBusy)
				return false
			}
			waited = waited || widened
		}
		if !queue && e.interest.Load()&interestBlock != 0 && (spec.Flags&(command.Write|command.MayReplicate) != 0 || spec == e.exec) {
			giveUp := e.busy
			if patient {
				giveUp = nil
			}
			widened, ok := e.waiters.widen(e.Store, l, giveUp)
			if !ok {
				l.unlock(e.Store)
				s.refuse(spec, errBusy)
				return false
			}
			waited = waited || widened
		}
		if e.Store.PinChanges() != pins {
			l.unlock(e.Store)
			continue
		}
		if e.rules.Load() != s.login.rules {
			l.unlock(e.Store)
			if !s.checkRights(spec, s.sent(spec)) {
				return false
			}
			if spec == e.exec {
				s.planExec()
			}
			continue
		}
		if waited || again {
			now := max(s.lap(), s.began)
			c.Now, s.terms.leaseOver = e.nowAt(now), e.Lease.Lapsed(now)
		}
		if at := e.scriptTime.Load(); at != 0 && at < c.Now && !queue && !patient && s.overtakesScript(spec, at) {
			l.unlock(e.Store)
			alone, plain, s.deferral.allowed = true, false, false
			continue
		}
		if queue {
			c.DB = e.Store.DB(int(s.multi.db))
		} else {
			c.DB = s.db()
		}
		v := s.terms.view
		if t := &s.terms; t.era != e.era.Load() || v != e.view.Load() || t.gates != e.gates.Load() || t.gates&GateMisconf != 0 ||
			!e.Env.HasLimits(t.limits) || pins != 0 {
			e.readTerms(t) // usually those of the last command still hold
			v = t.view
		}
		if v.Cluster {
			if s.terms.fixed = l.scripts != nil || spec == e.exec; s.terms.fixed {
				s.terms.fixShape(s.dispatch.Load())
			}
		}
		c.Global = l.global
		if s.kill.Load() && s.special&(specialPrimary|specialImport) != specialPrimary { // commands that the primary sent count as done
			l.unlock(e.Store)
			s.tally.idle = true
			return false
		}
		if s.fence() != nil && !queue && s.declineLate(spec) {
			l.unlock(e.Store)
			return false
		}
		if v.Safe && s.special&specialPrimary == 0 {
			if s.terms.leaseOver && s.awaitsSuccessor(spec, queue) {
				l.unlock(e.Store)
				if s.declinePaused() || !s.sitOutPause() {
					return false
				}
				evicted = false
				continue
			}
			s.noteEra()
			if len(c.Keys) == 0 && !queue {
				if text := s.refuseKeyless(spec); text != "" {
					l.unlock(e.Store)
					if spec == e.exec {
						s.discardMulti()
					}
					s.reject(spec, text)
					return false
				}
			}
		}
		if v.Cluster && (len(c.Keys) > 0 || pins != 0 || v.Replica) && s.special&specialPrimary == 0 {
			if text := s.route(spec, c.Keys); text != "" {
				l.unlock(e.Store)
				if strings.HasPrefix(text, "ASK ") || strings.HasPrefix(text, "TRYAGAIN ") {
					if v != settled && e.scripts.Load() != 0 {
						// A script that began before the slot was opened may yet create the key here.
						if settled = v; e.awaitUndeclared(e.busy) {
							continue
						}
						text = errBusy
					}
					s.touched |= command.ReadOnly // its reply reveals that keys are gone, so it waits like a read
				}
				if text == route.Later {
					if !s.sitOutPause() {
						return false
					}
					evicted = false
					continue
				}
				if spec == e.exec {
					s.discardMulti()
				}
				s.reject(spec, text)
				return false
			}
		}
		g := s.terms.gates
		// GateReadOnly alone means nothing: it is a setting of replicas.
		if g&^GateReadOnly == 0 && s.special == 0 {
			return true
		}
		if g&GateStall != 0 {
			l.unlock(e.Store)
			e.waitStall()
			evicted = false
			continue
		}
		if g&GateCheckOOM != 0 && g&GateReplica == 0 && !evicted && (s.mayGrow(spec) || g&GateOOM != 0 && (queue || spec == e.exec)) && !s.hasRoom(g) {
			// The check may evict, which takes other slots' locks.
			l.unlock(e.Store)
			s.evict()
			evicted = true
			continue // another node may own the slot by now
		}
		text, wait := s.gate(spec, queue)
		switch {
		case wait:
			l.unlock(e.Store)
			if s.declinePaused() || !s.sitOutPause() {
				return false
			}
			evicted = false
		case text != "":
			l.unlock(e.Store)
			s.refuse(spec, text)
			return false
		default:
			return true
		}
	}
}

// sent returns the arguments of the planned command as the client sent them.
func (s *Session) sent(spec *command.Spec) [][]byte {
	if spec == s.e.exec {
		return s.ctx.Argv[:1] // planExec has added those of the queue
	}
	return s.ctx.Argv
}

// mayGrow reports whether the planned command may use more memory.
func (s *Session) mayGrow(spec *command.Spec) bool {
	return spec.Flags&command.DenyOOM != 0 || spec.Program != nil || spec == s.e.exec && (s.multi.scripts || s.multi.flags&command.DenyOOM != 0)
}

// refuse replies with an error instead of running the command. If it is EXEC, its
// transaction is discarded.
func (s *Session) refuse(spec *command.Spec, text string) {
	if s.e.Env.Valkey && s.special&specialAuth != 0 && (spec == nil || spec.Flags&command.NoAuth == 0) {
		text = errNoAuth // an unauthenticated client must not learn which commands exist
	}
	if spec == s.e.exec && spec != nil {
		s.discardMulti()
		if !strings.HasPrefix(text, "REDIRECT ") { // which the client follows, as MOVED
			text = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(text, "ERR ")
		}
	}
	s.reject(spec, text)
}

// reject is like refuse, but never changes the error text.
func (s *Session) reject(spec *command.Spec, text string) {
	s.endAsking()
	s.tally.idle = true
	s.ctx.Failed = true
	s.out.Error(text)
	s.Decline(text)
	s.lane().reject(spec, text)
	s.failed(spec, text, true)
	if s.special&specialMulti != 0 {
		s.multi.dirty = true
	}
}

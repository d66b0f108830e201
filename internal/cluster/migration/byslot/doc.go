// Package byslot moves whole slots with their data from one primary to another
// while clients work, without ASK and TRYAGAIN (atomic slot migration, the
// commands of Valkey 9).
//
// The source opens a connection to the target's client port, as a replica does in the other
// direction, and sends commands: the keys of the slots as they were at a cut (mostly RESTORE), and
// what happened to them since, filtered out of the log of effects. Both are sent at the
// same time. If a write command reaches a key before the walk does, to change it or only to
// read it, it first puts out the key's record, and only then does its own effect enter the
// log. So the source reads the log's end, takes the records that have accumulated, sends
// these, and then sends the log up to that end. That way every record is sent before the
// effects that depend on it, and nothing has to be kept until the walk is over.
//
// The target keeps the keys in slots that are hidden (store.HideSlot): clients that name
// them are redirected, and listings and counts leave them out, but replicas and files have
// them like any others. When the target has caught up, it asks the source to stop writes to
// the slots. The source does so and sends the rest, and the target asks for the slots. The
// source grants them, and from then on serves no write to them until it knows the outcome.
// The target syncs its append-only file, and then takes the slots by a claim with a new
// configEpoch. The source learns of it as of any claim, and deletes its copies.
//
//	source                                     target
//	  | CLUSTER SYNCSLOTS ESTABLISH ...  ------>  | hides the slots; replicas are told
//	  |  <-------------------------------- +OK    |
//	  | RESTORE, effects, ACK n ...      ------>  | runs them, logs them
//	  |  <------------------------------ ACK n    | how far it is
//	  | SNAPSHOT-EOF                     ------>  |
//	  |  <---------------------- REQUEST-PAUSE    | once its replicas have everything
//	  | (writes wait) rest, PAUSED       ------>  |
//	  |  <------------------- REQUEST-FAILOVER    | likewise; if that takes too long REQUEST-RESUME:
//	  |                                           | writes go on, and then REQUEST-PAUSE again
//	  | FAILOVER-GRANTED                 ------>  | tells its replicas (TAKING), likewise
//	  |                                           | takes the slots: claim on the bus
//
// If the target does not answer PAUSED in time, the source resumes writes by itself. It answers a
// late REQUEST-FAILOVER with RESUMED, and the target asks for another pause. A target announces with
// CAPA that it knows this message; with an older one the job fails at that point.
//
// If anything fails before the grant, the source stays the owner and the target deletes
// what it got. After the grant only the target knows the outcome. A source that then loses
// the connection asks for it (PROBE) until it gets an answer, the claim arrives, or the
// time has passed in which the target may use the grant. If the target dies at that point,
// perhaps nobody has heard its claim. The replica that succeeds it knows that the slots
// were granted and asks the source for them (INHERIT, successor.go), instead of deleting what
// may be the only copy. Before all that, the source tells its replicas which slots may
// leave (LEAVE). If it dies before it could delete the keys, its successor does so.
//
// A Valkey 9 may be on either side. The messages of the hand-over are Valkey's. Skein nodes
// add some, and recognise each other by a word in ESTABLISH (CAPA): a Valkey target refuses
// it, and a Valkey source does not send it. With a Valkey there are no marks in ACK, no
// RESUME and no FINISH. Where a Skein node would be asked (PROBE, INHERIT), Valkey's lists
// of migrations and of nodes are read instead (ask.go).
//
// With safe writes, the slots change hands in another way (safe.go).
//
// Redis 8.4 has an atomic slot migration of its own (CLUSTER MIGRATION), in which the target
// connects to the source. It runs on the same state machines; task.go has its dialogue.
//
// Read state.go, export.go and import.go (the two state machines, which touch nothing),
// message.go (their messages), then the drivers: mover.go, exporter.go with records.go,
// pieces.go, filter.go and throttle.go, importer.go, replicas.go and track.go (replicas of both sides
// and all kinds), successor.go, ask.go; commands.go with divided.go, info.go. For Redis's migration: task.go,
// pull.go with inbox.go (target), serve.go (source), redis.go, notes.go (replicas), taskcommands.go.
//
// # Goroutines and locks
//
// Each export has two goroutines, of which one only reads. An import runs in its session's
// goroutine, which for a task is the task's own, with another that only reads. One more goroutine is the ticker. Mover.mu guards all jobs and is a leaf: what
// the machines want done is done after it is released.
package byslot

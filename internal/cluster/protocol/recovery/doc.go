// Package recovery decides who leads a shard after its primary has restarted.
//
// A primary may come back with less data than its replicas have. If it served them, they would
// replace their data with its own. So with LostDataGuard it serves neither clients nor replicas
// until it has compared positions with its replicas:
//
//   - If no replica is ahead, the primary serves.
//   - If one is ahead, the primary asks it to take over. That is an election like any other, in
//     which the voters do not need to see the primary as failed.
//   - If the replica that is furthest ahead must not be promoted without an operator, the primary
//     waits and says which command to send.
//   - It also waits if its files were put in place by someone else, and the replicas that are ahead
//     have restarted too. That is how a backup is restored, and a failover would undo it.
//   - A replica that does not answer is given a few seconds, counted from when the primary can
//     reach a majority. One that is ahead counts until the cluster agrees that it has failed.
//   - A replica that loads newer files is awaited while it makes progress. Any other load is awaited until a
//     deadline (loading.go), and not at all after a clean shutdown.
//   - Without persistence, an empty primary ignores a snapshot that a replica has found at its start (cache.go).
//
// Positions travel over the bus. For a replica that does not answer there, such as
// Redis, the driver uses a client connection (ProbeReplica, PromoteReplica). If that is refused,
// the offset in the replica's message headers has to do, and the primary announces its own
// failure so that the replica stands for election.
//
// # With safe writes
//
// Package safewrites has a second procedure (restart.go). It uses this package's state, positions and
// waits, but it is not this procedure with a stricter setting, because it answers another question. Here
// the newest data wins, any replica may have it, and Redis replicas must be asked too. There only
// members of the in-sync set count: a replica outside it may be ahead by writes that were never
// acknowledged, and a silent member must be awaited without limit. That procedure also runs on replicas,
// and the voters decide its outcome. The two use different messages, which released versions expect.
package recovery

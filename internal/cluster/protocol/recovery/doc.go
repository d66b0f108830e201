// Package recovery decides who leads a shard after its primary has restarted.
//
// A primary may come back with less data than its replicas have. If it served them, they would
// replace their data with its own. So with LostDataGuard it serves neither clients nor replicas
// until it has compared positions with its replicas. One function, in decide.go, takes the origin of the
// loaded data and what the replicas have said, and returns one of four actions:
//
//   - Serve, if no replica has data that must be kept.
//   - Wait. A replica that does not answer is given a few seconds, counted from when the primary can reach
//     a majority. One that is ahead counts until the cluster agrees that it has failed. For a load, see loading.go.
//   - Hand over. That is an election like any other, in which the voters do not need to see the primary as failed.
//   - Ask an operator, and say which commands end the wait.
//
// Guard (recovery.go) gathers the answers, keeps the times and carries out the action.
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

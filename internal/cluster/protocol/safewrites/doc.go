// Package safewrites implements cluster-safe-writes: every acknowledged write is in the data of every
// later primary of its shard.
//
// Each shard has an in-sync set: its primary, and the replicas that must confirm a write before the
// client gets its reply. A set is in force once a majority of the voters has saved it, and a voter votes
// only for members of the newest set that it knows. Any two majorities share a voter, so a replica that
// lacks an acknowledged write cannot be elected.
//
// A primary leads its shard for a term, which is the epoch of the election that it won. After a restart
// it must win a new term. Sets are numbered within a term. The first one may contain only nodes that the
// voters know as members. Later the leader may add any replica that has caught up (Local.Joined). It
// must keep waiting for a replica that it removes until a majority has saved the smaller set.
//
// A replica that replaces a voter does not have that voter's records. So each vote comes with all
// records of its sender, and the winner has those of a majority before it votes itself.
//
// Each time a voter confirms a set it gives the leader a lease: it promises not to vote on that shard
// for the leader's node timeout, even if it restarts. The leader serves clients only while it has leases
// from a majority, less a margin for clocks that run at different speeds.
//
// A replica that stands for election stops confirming writes (Ready.Silence), so its old primary can
// acknowledge nothing that the candidate lacks. A restarted node may have lost writes that it had
// confirmed. So a set names each member together with the life of its data, a random number that changes
// whenever data may have been lost.
//
// A node plays several roles, and each is a type. Read shard.go, voter.go, leader.go with lease.go, and
// candidate.go; then stall.go and yield.go for replicas that do not confirm, moves.go for slot migrations and
// restart.go for restarts.
package safewrites

// Package upkeep decides how late the work is that follows writes, and which writers pay for that. Clients use
// all cores. Expiry has one goroutine, and a replica or the target of a slot move may have fewer cores, or writes that only one can apply.
//
//   - Anyone can delete an expired key, so writers that set TTLs pay with work (expiry.go).
//   - A stream must be applied in order, so writers pay by waiting. A Timeline gives the age of a place in the
//     stream, a Follower turns that into a share of run time, and the Brake holds writers to that share.
//
// The package reads no clock, starts no goroutine and never waits. Any goroutine may use an ExpiryDebt or a Brake.
// A Timeline and a Follower are guarded by their owner.
package upkeep

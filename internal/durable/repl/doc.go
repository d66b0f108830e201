// Package repl is a node's replication. It joins the two halves, and does what involves both.
//
//	            repl              changes of role, FAILOVER, the commands' table, INFO
//	feed                follow    the primary's half and the replica's; neither knows the other
//	       hold    local          replies that wait for safe writes; settings and the node's parts
//
// Callers use Repl.Feed and Repl.Replica directly for what concerns only one half.
//
// Replication opens no sockets and writes no files. Connections come from Options.Dial and from
// sessions that send PSYNC. REPLICAOF or package bus decides who is primary, and package role
// holds the result. Only this package makes a replica a primary or a primary a replica.
//
// Read repl.go, roles.go, commands.go and failover.go, then the comments of feed and follow.
//
// # Goroutines and locks
//
// One goroutine does the periodic work of both halves, and one more runs a FAILOVER. Commands run on
// the goroutines of their sessions. This package has no lock of its own. Take locks in this order:
//
//	the lock of Replica.Suspend   held while the stream or a full sync changes the data set
//	changelog.Log.LockApply       held while a part of the primary's stream is applied,
//	                              and while a standalone node changes its role
//	slot locks                    of package store
//	the lock of role.Node         held during a transition
//	the other locks of a half     see its comment; they are never held while the other half is called
//	a leaf                        such as the lock of the change log, or of hold.Replies
//
// # Differences from Redis
//
// A primary that restarts as a replica asks to continue under the old ID of its history, since it
// has written nothing since. Redis asks with a new ID, which nobody knows, and needs a full sync.
//
// A replica keeps a received snapshot as its RDB file only if it has save points, so a replica
// without persistence leaves no file. It then also saves, which covers the modes of repl-diskless-
// load that receive no file.
//
// During a large full sync, a replica keeps the stream on its disk (follow/overflow.go). That alone could go on
// for ever, so writers are slowed for a replica that has no more room or cannot catch up (feed/pace.go).
package repl

package lifecycle

import "testing"

// An event is something that happens to a deployment while the workloads run. It leaves all nodes
// running, and may lose acknowledged writes only inside deployment.outage.
type event struct {
	name    string
	run     func(*deployment)
	before  func(*deployment) // if set, runs before the workloads start
	needs   func(layout) bool // nil: any layout
	onRedis func(layout) bool // where it also runs on Redis; nil: any layout
	errors  []string          // the beginnings of the errors that clients may get, besides routineErrors
	args    []string          // directives that all nodes start with
	evicts  bool              // keys with a TTL may vanish early
	fills   bool              // it fills a node's memory, so no value may move to a disk

	// Behind a balancer:
	graceful    bool     // a request without a reply has had no effect
	proxyErrors []string // like errors
}

var events = []event{
	// Processes and roles: roles_test.go.
	{name: "failover", run: repeat(2, failOver), graceful: true, errors: demotionErrors},
	{name: "replicaof", run: repeat(6, swapByReplicaOf), needs: standalone, errors: demotionErrors},
	{name: "kill", run: killOwner(homeSlot), errors: outageErrors},
	{name: "kill-other-shard", run: killOwner(otherSlot), needs: severalShards, errors: outageErrors},
	{name: "stall", run: stallUntilReplaced, errors: outageErrors},
	{name: "stall-all", run: stallAll, errors: outageErrors},
	{name: "rolling-restart", run: rollingRestart, graceful: true, errors: outageErrors},
	{name: "remove-replica", run: removeReplica, needs: balanced, graceful: true},
	{name: "lost-replica", run: loseReplica, proxyErrors: []string{disconnected}, errors: []string{"NOREPLICAS"}},

	// Slots: slots_test.go.
	{name: "add-remove-shard", run: addAndRemoveShard, needs: clustered, errors: append([]string{disconnected, "UNBLOCKED", "LOADING"}, moveErrors...)},
	{name: "move-keys", run: thereAndBack(moveKeys), needs: severalShards, errors: moveErrors},
	{name: "move-import", run: thereAndBack(moveByImport), needs: severalShards},
	{name: "move-migrateslots", run: thereAndBack(moveByMigrateSlots), needs: severalShards, onRedis: nowhere},

	// Memory and disk: resources_test.go.
	{name: "full-memory", run: repeat(15, fillMemory), fills: true, errors: []string{"OOM"}},
	// In a Redis 8.8 cluster that evicts beside blocked workers, replicas end with fewer keys than their primary.
	{name: "eviction", run: evict, fills: true, onRedis: standalone, errors: []string{"OOM"}, evicts: true},
	{name: "full-disk", run: repeat(4, fillDisk), errors: []string{"MISCONF"}},
	{name: "snapshots", run: repeat(3, snapshot)},

	// Databases: databases_test.go.
	{name: "full-cache-beside-queue", before: useUnshardedDatabase, run: fillCache, fills: true, onRedis: nowhere},
	{name: "unshard", before: useDatabase, run: unshardInUse, needs: func(l layout) bool { return l.shards == 1 }, onRedis: nowhere},
	{name: "move-database", before: useUnshardedDatabase, run: moveLargeDatabase, needs: severalShards, onRedis: nowhere},

	// Administration: changes_test.go.
	{name: "settings", run: repeat(15, changeSettings), errors: []string{"NOREPLICAS"}},
	{name: "pause", run: repeat(15, pauseWrites)},
	{name: "users", run: repeat(10, changeUsers), errors: []string{"NOPERM", "ERR ACL failure in script", disconnected}},
	{name: "scripts", run: repeat(15, changeScripts), errors: []string{"ERR Function not found"}},

	// Credentials: rotations_test.go.
	{name: "rotate-password", run: rotatePassword, args: passwordArgs},
	{name: "rotate-secret", run: rotateSecret, args: secretArgs, needs: clustered, onRedis: nowhere},
}

// repeat gives a short event several chances to fall into the middle of a request.
func repeat(times int, run func(*deployment)) func(*deployment) {
	return func(d *deployment) {
		rounds := times
		if testing.Short() {
			rounds = (times + 1) / 2
		}
		for range rounds {
			run(d)
			d.traffic.waitProgress(2)
		}
	}
}

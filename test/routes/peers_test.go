package routes

import (
	"testing"

	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/test/proc"
)

// Redis and Valkey get the same commands, so they also judge what the catalog expects.
func TestValuesPassBetweenSkeinAndItsPeers(t *testing.T) {
	t.Parallel()
	for _, peer := range []struct {
		kind  proc.Real
		lacks trait
	}{
		{proc.Redis7, module | since88 | fieldTTLs},
		{proc.Redis8, module | since88},
		{proc.Redis88, module},
		{proc.Valkey, module | since88},
	} {
		t.Run(peer.kind.Name, func(t *testing.T) {
			program := peer.kind.Program(t)
			if peer.kind == proc.Redis7 {
				program = proc.Redis(t) // which checks the version
			} else if peer.kind == proc.Valkey {
				program = peer.kind.Since(t, 9)
			}
			inRounds(t, 0, func(r *round) { r.exchange(program, without(r.values, peer.lacks)) })
		})
	}
}

func TestValuesPassBetweenReleases(t *testing.T) {
	proc.Long(t)
	t.Parallel()
	old := proc.Released(t, proc.LastRelease)
	inRounds(t, 0, func(r *round) { r.exchange(old, r.values) })
}

// exchange sends the values from the peer to Skein and back, by each route that they have in common.
func (r *round) exchange(program proc.Program, values []*value) {
	peer := server{proc.StartNode(r.t, program, append([]string{"--sanitize-dump-payload", "yes"}, commonArgs...)...), r}
	peer.retune()
	info := peer.Info("server")
	fileVersion := "10"
	if info["valkey_version"] != "" && info["skein_version"] == "" {
		fileVersion = "80"
	}
	skein := r.skein()

	peer.write(values, created)
	peer.check("the commands at the peer", values, created)
	skein.restoreFrom(peer, values)
	skein.check("RESTORE of the peer's payloads", values, created)
	skein.loadFileOf(peer)
	skein.check("the peer's file", values, created)
	skein.Must("FLUSHALL")
	r.tool("import", "--now", "--hold", "1ms", peer.Addr(), skein.Addr())
	skein.check("an import from the peer", values, created)
	skein.follow(peer)
	skein.check("a full sync from the peer", values, created)

	skein.Must("REPLICAOF", "NO", "ONE")
	skein.write(values, changed)
	peer.Must("FLUSHALL")
	skein.migrateTo(peer, values, "COPY")
	peer.check("MIGRATE to the peer", values, changed)
	r.lateMs = 0

	backup := r.t.TempDir()
	r.tool("backup", skein.Addr(), backup)
	peer.Must("FLUSHALL")
	r.tool("restore", "--yes", backup, peer.Addr())
	peer.check("a restore into the peer", values, changed)

	peer.Must("CONFIG", "SET", "repl-diskless-load", "swapdb") // by which Redis 8.8 shows its version
	peer.follow(skein)
	peer.check("a full sync to the peer", values, changed)

	other := r.skein()
	other.write(values, created)
	skein.restoreFrom(other, values)
	peer.catchUp(skein)
	peer.check("RESTORE at the peer's primary", values, created)

	if compat.NeedsShortBacklens(info) {
		for _, v := range values {
			if v.traits&borderlineStream != 0 {
				skein.Must("DEL", v.key)
			}
		}
		values = without(values, borderlineStream)
	}
	skein.Must("CONFIG", "SET", "rdb-version", fileVersion)
	peer.loadFileOf(skein)
	peer.check("Skein's file at the peer", values, created)
}

func TestValuesMoveWithSlotsBetweenSkeinAndItsPeers(t *testing.T) {
	t.Parallel()
	for _, peer := range []struct {
		kind   proc.Real
		since  int
		lacks  trait
		atomic slotMove
	}{
		{proc.Redis88, 8, module, pullSlot},
		{proc.Valkey, 9, module | since88, pushSlot},
	} {
		t.Run(peer.kind.Name, func(t *testing.T) {
			skein, other := proc.Skein(t), peer.kind.Since(t, peer.since)
			inRounds(t, 0, func(r *round) {
				values := without(r.values, peer.lacks|otherSlot)
				for _, target := range []proc.Program{other, skein} {
					home, away, replica := r.cluster(skein, target, other)
					home.write(values, created)
					for _, move := range []slotMove{peer.atomic, moveKeys} {
						move.run(home, away, values)
						away.check(move.name, values, created)
						replica.catchUp(away)
						replica.check("the replication of "+move.name, values, created)
						move.run(away, home, values)
						home.check(move.name+" back to Skein", values, created)
					}
				}
			})
		})
	}
}

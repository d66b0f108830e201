package mixed

import (
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

// Goal: status names a replica as soon as a command that it does not know has ended its link, even if the command leaves no newer data.
// Method: the primary refuses the replica's next login, so that no sync fails.
func TestStatusNamesAReplicaThatWasSentWhatItCannotRead(t *testing.T) {
	old := proc.Released(t, "4a7de80d") // 0.10.0
	for name, script := range map[string]string{
		"expiring member":    "redis.call('SEXPIRE', 'set', 1000, 'MEMBERS', 1, 'a')",
		"persisted again":    "redis.call('SEXPIRE', 'set', 1000, 'MEMBERS', 1, 'a') redis.call('SPERSIST', 'set', 'MEMBERS', 1, 'a')",
		"blessed for a time": "redis.call('BLESS', 'SET', 'set', 'NO-EVICT') redis.call('DEL', 'set')",
		"cell size":          "redis.call('CMS.INITBYDIM', 'narrow', 1, 1, 'CELL_SIZE', 1) redis.call('DEL', 'narrow')",
		"negative increment": "redis.call('CMS.INCRBY', 'sketch', 'a', 1, 'a', -1)",
		"":                   "redis.call('CMS.INCRBY', 'sketch', 'a', 1) redis.call('SADDEX', 'set', 'MEMBERS', 1, 'b')",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary, replica := proc.StartNode(t, proc.Skein(t), "--repl-diskless-sync-delay", "0"), proc.StartNode(t, old)
			primary.Must("SADD", "set", "a")
			primary.Must("BLESS", "SET", "set", "NO-EVICT") // what is over before the replica comes does not count
			primary.Must("BLESS", "CLEAR", "set", "NO-EVICT")
			primary.Must("CMS.INITBYDIM", "sketch", 1, 1)
			replica.Must("REPLICAOF", "127.0.0.1", primary.Port)
			proc.WaitForSync(t, primary, replica)
			e2e.WaitLogged(t, primary, "succeeded")
			replica.Must("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")

			primary.Must("EVAL", script+" return 1", 0)
			if name == "" { // it has understood all, and is removed
				proc.WaitForSync(t, primary, replica)
				replica.Kill()
			}
			proc.Wait(t, time.Minute, "the end of the link", func() string {
				return strings.TrimPrefix(primary.Info("replication")["connected_slaves"], "0")
			})
			if found := e2e.Findings(t, primary); strings.Contains(found, replica.Addr()) != (name != "") {
				t.Errorf("status finds: %s", found)
			}
		})
	}
}

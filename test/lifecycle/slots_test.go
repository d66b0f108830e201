package lifecycle

import (
	"time"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// A mover moves the home slots from one primary to another.
type mover func(d *deployment, from, to *proc.Node)

func thereAndBack(move mover) func(*deployment) {
	return func(d *deployment) { visit(d, move, d.otherPrimary()) }
}

func visit(d *deployment, move mover, to *proc.Node) {
	from := d.home()
	for range 2 {
		move(d, from, to)
		d.wait(to.String()+" to own the slots", func() bool { return d.home() == to })
		d.settle()
		d.traffic.waitProgress(5)
		from, to = to, from
	}
}

func addAndRemoveShard(d *deployment) {
	primary := d.join()
	d.retry(primary, "FUNCTION", "LOAD", "REPLACE", library())
	replica := d.addReplica(primary)
	visit(d, moveByImport, primary)
	d.destroy(replica)
	d.destroy(primary)
}

// moveKeys takes the steps of redis-cli --cluster reshard. All keys of a slot move in one MIGRATE,
// because no server can run a script whose undeclared key has left without the declared one.
func moveKeys(d *deployment, from, to *proc.Node) {
	source, target := from.Myself().ID, to.Myself().ID
	for slot := homeSlot; slot <= lastHomeSlot(); slot++ {
		d.retry(to, "CLUSTER", "SETSLOT", slot, "IMPORTING", source)
		endRush := d.traffic.rush()
		d.retry(from, "CLUSTER", "SETSLOT", slot, "MIGRATING", target)
		endRush()
		for {
			time.Sleep(2 * maxRest) // clients meet the open slot with its keys on either side
			keys := from.Must("CLUSTER", "GETKEYSINSLOT", slot, 1000).([]any)
			if len(keys) == 0 {
				break
			}
			from.Must(append([]any{"MIGRATE", "127.0.0.1", to.Port, "", 0, patience.Milliseconds(), "KEYS"}, keys...)...)
		}
		d.retry(to, "CLUSTER", "SETSLOT", slot, "NODE", target)
		d.retry(from, "CLUSTER", "SETSLOT", slot, "NODE", target)
	}
}

func moveByImport(d *deployment, from, to *proc.Node) {
	workload.MoveByTask(d.t, from, to, homeSlot, lastHomeSlot())
}

func moveByMigrateSlots(d *deployment, from, to *proc.Node) {
	workload.Migrate(d.t, from, to, homeSlot, lastHomeSlot())
	workload.WaitJob(d.t, from, "success")
}

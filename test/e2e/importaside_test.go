package e2e

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// When an import breaks off, its keys may be the last copy.
func TestBrokenImportIsSetAside(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"cancelled", "source dies", "target is replaced"} {
		t.Run(end, func(t *testing.T) {
			c := proc.FormShards(t, []int{0, 1}, "--save", "3600 1", "--cluster-node-timeout", "15000")
			source, target, replica := c.Nodes[0], c.Nodes[1], c.Nodes[2]
			tag := tagsOf(t, source, 1)[0]
			slot := int(hashslot.Slot([]byte(tag)))
			const keys = 100
			source.Must("DEBUG", "POPULATE", keys, "{"+tag+"}")
			source.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
			proc.WaitForSync(t, target, replica)
			workload.Migrate(t, source, target, slot, slot)
			waitSlotKeys(t, replica, slot, keys)
			switch end {
			case "cancelled":
				source.Must("CLUSTER", "CANCELSLOTMIGRATIONS")
			case "source dies":
				source.Kill()
			default:
				target.Kill()
				target = replica
				target.Must("CLUSTER", "FAILOVER", "TAKEOVER")
			}
			proc.Wait(t, proc.Patience, "the keys are deleted", func() string { return want(strconv.Itoa(workload.SlotKeys(target, slot)), "0") })
			dir := t.TempDir()
			err := os.Rename(target.Path("dump.rdb.aside"), filepath.Join(dir, "dump.rdb"))
			if (err != nil) != (end == "cancelled") {
				t.Fatalf("moving the copy: %v; want a copy unless the import was cancelled", err)
			}
			if err == nil {
				if got := proc.StartNode(t, proc.Skein(t), "--dir", dir).Text("DBSIZE"); got != strconv.Itoa(keys) {
					t.Errorf("the copy has %s keys, want %d", got, keys)
				}
			}
		})
	}
}

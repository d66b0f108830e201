package server

import (
	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/cluster/migration/byslot"
	"github.com/skeindb/skein/internal/command/function"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/snapshot"
)

// newDataset creates the change log and the source of snapshots. The sections that belong to the
// cluster are added by newBus and newMover.
func (s *Server) newDataset() {
	s.changes = changelog.New(s.engine, s.Config.ClusterEnabled.Get())
	s.data = snapshot.New(s.ctx, s.engine, s.changes, s.Log)
	s.data.SaveDelay, s.data.LoadDelay = s.Config.SaveDelay, s.Config.LoadDelay
	s.data.Functions = functionSection{&s.functions}
}

// functionSection is the snapshot.Section of the function libraries.
type functionSection struct{ libs *function.Libraries }

func (f functionSection) Save() [][]byte { return f.libs.Sources() }
func (f functionSection) Clear()         { f.libs.Clear() }

func (f functionSection) Load(sources [][]byte) error {
	for _, source := range sources {
		if err := f.libs.LoadFile(source); err != nil {
			return err
		}
	}
	return nil
}

// slotDivisionSection is the snapshot.Section of the slots that have keys in two shards.
type slotDivisionSection struct{ bus *bus.Bus }

func (s slotDivisionSection) Save() string { return s.bus.Divisions() }

func (s slotDivisionSection) Load(divisions string) error {
	s.bus.LoadDivisions(divisions)
	return nil
}

// slotStateSection is the snapshot.Section of the slots that are migrating or importing.
type slotStateSection struct{ bus *bus.Bus }

func (s slotStateSection) Save() string { return s.bus.SlotStates() }

func (s slotStateSection) Load(states string) error {
	s.bus.LoadSlotStates(states)
	return nil
}

// slotImportSection is the snapshot.Section of atomic slot migrations into this shard.
type slotImportSection struct{ mover *byslot.Mover }

func (s slotImportSection) Save() []rdb.SlotImport { return s.mover.SlotImports() }

func (s slotImportSection) Load(imports []rdb.SlotImport) error {
	s.mover.Synced(imports)
	return nil
}

// slotTaskSection is the snapshot.Section of the import by CLUSTER MIGRATION into this shard.
type slotTaskSection struct{ mover *byslot.Mover }

func (s slotTaskSection) Save() string { return s.mover.ImportNote() }

func (s slotTaskSection) Load(note string) error {
	s.mover.SyncedNote(note)
	return nil
}

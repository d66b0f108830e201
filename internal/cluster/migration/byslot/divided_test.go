package byslot

import (
	"testing"
	"time"
)

const wantFix = "slot 15496 may have keys on two nodes. Run skein cluster fix"

func divideFor(d time.Duration) func(*scene) {
	return func(s *scene) { s.dividedUntil = time.Now().Add(d) }
}

func TestExportWaitsAMomentForADividedSlot(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		s.export(Snapshotting) // which stops the new export at the last check
		change()
		began := time.Now()
		reply := s.n.Client().Do("CLUSTER MIGRATESLOTS SLOTSRANGE 15495 15495 NODE " + nodeA + " SLOTSRANGE 15496 15496 NODE " + nodeC)
		return "after " + time.Since(began).String() + " " + reply
	}, variants{
		{"no slot is divided", (*scene).unchanged, "after 0s -ERR I am already migrating"},
		{"no key has moved", divideFor(100 * time.Millisecond), "after 100ms -ERR I am already migrating"},
		{"keys have moved", divideFor(time.Hour), "after 1s -ERR Slots are being manually migrated: " + wantFix},
	})
}

func TestNoImportTaskForADividedSlot(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		change()
		return s.n.Client().Do("CLUSTER MIGRATION IMPORT 15495 15496")
	}, variants{{"keys have arrived", divideFor(time.Hour), "-ERR " + wantFix}})
}

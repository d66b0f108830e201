package outage

import (
	"testing"
	"time"
)

func TestWaitForAReplica(t *testing.T) {
	const limit = 6 * time.Second
	// Each letter is a second: whether the replica answers, and whether writes wait.
	for answers, want := range map[string]string{"nnnnnnn": "yyynnnn", "nnyyyyy": "yyyyyyn", "ynnnnnn": "yyyynnn", "nnnnyyy": "yyynnnn"} {
		var loss ReplicaLoss
		loss.Observe(0, false) // an earlier outage
		loss.Begin(time.Hour)
		for i := range answers {
			age := time.Duration(i) * time.Second
			loss.Observe(time.Hour+age, answers[i] == 'y')
			waits, patientWaits := loss.Kind(time.Hour+age, limit, false) == NoReplica, loss.Kind(time.Hour+age, limit, true) == NoReplica
			if waits != (want[i] == 'y') || patientWaits != (age < limit) {
				t.Errorf("%s after %v: a write waits: %v, a patient one: %v", answers, age, waits, patientWaits)
			}
		}
	}
}

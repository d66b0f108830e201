package observe

import "testing"

func TestTheSystemReportsMemory(t *testing.T) {
	if resident, total := residentBytes(), systemMemory(); resident < 1<<20 || resident > total {
		t.Errorf("%d of %d bytes are resident", resident, total)
	}
}

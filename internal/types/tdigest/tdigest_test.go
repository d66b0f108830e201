package tdigest

import (
	"testing"

	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"TDIGEST.ADD k 1 2 3", "TDIGEST.QUANTILE k 0 0.5 1", "TDIGEST.RANK k 2", "TDIGEST.TRIMMED_MEAN k 0 1"},
		moduletest.Dump(f, Type{}, "TDIGEST.CREATE k COMPRESSION 2", "TDIGEST.ADD k 5 6 7"))
}

// A primary that restarts has merged its buffer, and its replica has not.
func TestReplicaFollowsARestartedPrimary(t *testing.T) {
	lines := []string{"TDIGEST.CREATE k COMPRESSION 2", "TDIGEST.ADD k 1 2 3 4 5 6 7 8 9"}
	primary, replica := moduletest.New(t, Type{}), moduletest.New(t, Type{})
	for _, line := range lines {
		replica.Line(line)
	}
	primary.Do("RESTORE", "k", "0", moduletest.Dump(t, Type{}, lines...))
	primary.Line("TDIGEST.ADD k 4.5 5.5")
	primary.ReplayOn(t, replica)
	if got, want := replica.Line("TDIGEST.INFO k"), primary.Line("TDIGEST.INFO k"); got != want {
		t.Errorf("the replica has %s, want %s", got, want)
	}
}

package provenance

import "testing"

func TestEveryEvidenceHasItsOrigin(t *testing.T) {
	// The columns are a standalone primary, a cluster's primary, and a replica of either kind.
	for files, want := range [...][3]Origin{
		NoStamps:   {Unverified, Unstamped, Replicated},
		NotRefuted: {Unverified, Unverified, Replicated},
		AsLeft:     {Complete, Complete, Complete},
		Replaced:   {Restored, Restored, Restored},
	} {
		for i, e := range []Evidence{{}, {Cluster: true}, {Replica: true}, {Cluster: true, Replica: true}} {
			e.Files = Files(files)
			if got := Find(e); got != want[min(i, 2)] {
				t.Errorf("Find(%+v) = %v, want %v", e, got, want[min(i, 2)])
			}
		}
	}
}

package feed

import (
	"testing"
	"time"
)

func TestGracePeriodEndsAlthoughReplicasKeepAsking(t *testing.T) {
	var g grace
	start := time.Unix(1700000000, 0)
	for at := time.Duration(0); at < 2*graceRepeat; at += time.Second {
		lasts, begun := g.lasts(start.Add(at))
		if since := at % graceRepeat; lasts != (since < graceTime) || begun != (since == 0) {
			t.Errorf("after %v: lasts %t, begun %t", at, lasts, begun)
		}
	}
}

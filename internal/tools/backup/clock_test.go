package backup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/tools/archive"
)

// Retention goes by this clock, so a brief jump into the future would delete backups.
func TestClockFollowsOnlyALastingJumpForward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset time.Duration
		c := clock{offset: func() time.Duration { return offset }}
		for i, tt := range []struct {
			offset, followed time.Duration
			steady           bool
			err              error
		}{
			{0, 0, true, nil},
			{time.Hour, 0, false, nil},
			{0, 0, false, nil},
			{time.Hour, 0, false, nil},
			{time.Hour, time.Hour, false, nil},
			{time.Hour, time.Hour, true, nil},
			{0, time.Hour, false, nil},
			{0, time.Hour, false, errClockWentBack},
		} {
			time.Sleep(settleTime)
			offset = tt.offset
			got, steady, err := c.read()
			if followed := got.Sub(archive.TimeOf(time.Now())); followed != tt.followed || steady != tt.steady || err != tt.err {
				t.Errorf("reading %d: got %v, %v, %v; want %v, %v, %v", i, followed, steady, err, tt.followed, tt.steady, tt.err)
			}
		}
	})
}

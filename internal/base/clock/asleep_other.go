//go:build !linux

package clock

import "time"

// Asleep returns 0: the time is unknown here.
func Asleep() time.Duration { return 0 }

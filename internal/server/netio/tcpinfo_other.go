//go:build !linux

package netio

import "time"

func sinceLastSend(int) (time.Duration, bool) { return 0, false }

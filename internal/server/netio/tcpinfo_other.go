//go:build !linux

package netio

import "time"

func sinceLastSend(int) (time.Duration, bool) { return 0, false }

// fionread is FIONREAD of macOS and the BSDs, which package unix lacks.
const fionread = 0x4004667f

//go:build !linux

package netio

import "time"

// hasRoom returns false: on this system nothing tells whether a write would wait.
func (c *Conn) hasRoom(n int) bool { return false }

func sinceLastSend(int) (time.Duration, bool) { return 0, false }

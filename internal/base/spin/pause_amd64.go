package spin

// pause waits for about 0.2 µs, and leaves the core to its other hardware thread. It reads no clock, so it also ends in virtual time.
func pause()

//go:build !amd64

package spin

// pause waits for about 0.2 µs. It reads no clock, so it also ends in virtual time.
func pause() {
	for range 600 {
	}
}

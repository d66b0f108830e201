//go:build amd64 || arm64

package clock

// ticks reads the processor's counter, without waiting for earlier instructions.
func ticks() uint64

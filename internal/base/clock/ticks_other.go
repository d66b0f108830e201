//go:build !amd64 && !arm64

package clock

// ticks stands still, so that no Gauge finds a rate.
func ticks() uint64 { return 0 }

package function

import "github.com/skeindb/skein/internal/command/engine"

// Watchdog compares the running scripts with busy-reply-threshold. It implements engine.Watchdog.
type Watchdog struct {
	Libraries       *Libraries
	Engine          *engine.Engine
	ThresholdMillis func() int64 // 0: no script is slow
}

// Threshold implements engine.Watchdog.
func (w *Watchdog) Threshold() int64 { return w.ThresholdMillis() }

// SlowScript reports whether a script has run for longer than the threshold. With keyless, only
// scripts that declare no keys count.
func (w *Watchdog) SlowScript(keyless bool) bool {
	threshold := w.ThresholdMillis()
	return threshold > 0 && w.Libraries.Slow(w.Engine.Elapsed(), threshold, keyless)
}

package proc

import (
	"debug/buildinfo"
	"os"
	"runtime/debug"
	"slices"
)

// Race says that the servers run under the race detector: $SKEIN_BIN was built with it, or, if the
// tests build their own binary, they were.
var Race = func() bool {
	info, _ := debug.ReadBuildInfo()
	if path := os.Getenv(binaryVar); path != "" {
		info, _ = buildinfo.ReadFile(path) // Binary's users report a path that is wrong
	}
	return info != nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}()

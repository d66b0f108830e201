package process

import (
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
)

// PIDFile is the file with this server's process id. It is written once the ports are open,
// so a server that is started by mistake does not overwrite the file of the one that runs.
type PIDFile struct {
	Path string // "" for none
	Log  *slog.Logger
}

// Write creates the file. A failure is only logged.
func (p PIDFile) Write() {
	if p.Path == "" {
		return
	}
	if err := os.WriteFile(p.Path, fmt.Appendf(nil, "%d\n", os.Getpid()), 0o644); err != nil {
		p.Log.Warn("Failed to write PID file: " + config.Strerror(err))
	}
}

// Remove deletes the file if it still contains this process's id.
func (p PIDFile) Remove() {
	if p.Path == "" {
		return
	}
	text, err := os.ReadFile(p.Path)
	if err == nil && strings.TrimSpace(string(text)) == strconv.Itoa(os.Getpid()) {
		os.Remove(p.Path)
	}
}

package process

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/base/config"
)

// OOMScore applies oom-score-adj: how soon the Linux kernel kills this process, rather than
// another, when memory is short. It depends on the role. Skein never forks, so the third of
// oom-score-adj-values has no use.
type OOMScore struct {
	mu      sync.Mutex
	base    int  // the value at the start of the process
	changed bool // the kernel has been given another value
}

const oomScorePath = "/proc/self/oom_score_adj"

// ErrOOMScore is the error of a CONFIG SET whose score the kernel has refused.
var ErrOOMScore = errors.New("Failed to set current oom_score_adj. Check server logs.")

// Apply writes the value that the settings give for a role.
func (o *OOMScore) Apply(c *config.Config, replica bool) error {
	mode := c.OOMScoreAdj.Get()
	o.mu.Lock()
	defer o.mu.Unlock()
	if mode == config.OOMScoreNo && !o.changed {
		return nil
	}
	if !o.changed {
		text, err := os.ReadFile(oomScorePath)
		if err == nil {
			o.base, err = strconv.Atoi(strings.TrimSpace(string(text)))
		}
		if err != nil {
			return fmt.Errorf("server: oom-score-adj: %w", err)
		}
	}
	score := c.OOMScoreAdjValues.Get()[0]
	if replica {
		score = c.OOMScoreAdjValues.Get()[1]
	}
	switch mode {
	case config.OOMScoreNo:
		score = o.base
	case config.OOMScoreYes, config.OOMScoreRelative:
		score += o.base
	}
	if err := os.WriteFile(oomScorePath, []byte(strconv.Itoa(max(-1000, min(score, 1000)))), 0o644); err != nil {
		return fmt.Errorf("server: oom-score-adj: %w", err)
	}
	o.changed = mode != config.OOMScoreNo
	return nil
}

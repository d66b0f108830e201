package dataset

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/tunables"
	"github.com/skeindb/skein/internal/tools/archive"
)

var defaultSettings = sync.OnceValue(func() []config.Pair { return config.New().Get(tunables.AffectingData()...) })

// AskSettings returns those directives of a server that affect a replay and differ from the defaults.
func AskSettings(c *client.Conn, limit time.Duration) (map[string]string, error) {
	v, err := c.Ask(limit, append([]string{"CONFIG", "GET"}, tunables.AffectingData()...)...)
	if err != nil {
		return nil, err
	}
	settings := v.Fields()
	maps.DeleteFunc(settings, func(name, value string) bool {
		return slices.Contains(defaultSettings(), config.Pair{Name: name, Value: value})
	})
	return settings, nil
}

// limits returns the settings for the part's replay.
func (p *Part) limits() *command.Limits {
	c := config.New()
	for _, name := range tunables.AffectingData() {
		if value, ok := p.Settings[name]; ok && c.Assign(name, value) != nil {
			p.warn(fmt.Sprintf("Skein does not accept the setting %s %.100q, and replays the changes with its default", name, value))
		}
	}
	l := tunables.Limits(c)
	// The server has accepted each command already, whatever its proto-max-bulk-len.
	l.Valkey, l.MaxBulk = p.Dialect == archive.Valkey, 4<<30-1
	return l
}

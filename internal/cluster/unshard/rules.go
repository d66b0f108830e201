package unshard

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/data/store"
)

// rule says where the keys of a database belong. One that was undone stays, with store.NoPin.
type rule struct {
	version int64
	pin     int
}

// replaces orders any two rules, so that all nodes end with the same one.
func (r rule) replaces(old rule) bool {
	return r.version > old.version || r.version == old.version && r.pin > old.pin
}

func (r rule) valid() bool { return r.version > 0 && r.pin >= store.NoPin && r.pin < store.Slots }

// rules are those of one cluster. In the file and on the bus they are lines of text, of which unknown ones are ignored:
//
//	cluster ID
//	db NUMBER version VERSION slot SLOT
//	applied                               only on the bus: the sender's data follows these rules
type rules struct {
	cluster uint64
	byDB    map[int]rule
}

const (
	ruleLine    = "db %d version %d slot %d\n"
	appliedLine = "applied\n"
)

func (r rules) String() string {
	text := fmt.Sprintf("cluster %d\n", r.cluster)
	for _, db := range slices.Sorted(maps.Keys(r.byDB)) {
		text += fmt.Sprintf(ruleLine, db, r.byDB[db].version, r.byDB[db].pin)
	}
	return text
}

func parseRules(text string) (r rules, err error) {
	if _, err := fmt.Sscanf(text, "cluster %d\n", &r.cluster); err != nil {
		return r, fmt.Errorf("the first line does not name a cluster: %w", err)
	}
	r.byDB = map[int]rule{}
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "db ") {
			continue
		}
		var db int
		var one rule
		if _, err := fmt.Sscanf(line, ruleLine, &db, &one.version, &one.pin); err != nil || db < 1 || !one.valid() || !strings.HasSuffix(line, "\n") {
			return r, fmt.Errorf("bad line %.80q", line)
		}
		r.byDB[db] = one
	}
	return r, nil
}

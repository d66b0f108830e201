package legacy

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

// On the bus and in nodes.conf.databases, the rules of databases are lines of text, of which unknown ones are ignored:
//
//	cluster ID
//	db NUMBER version VERSION slot SLOT
const ruleLine = "db %d version %d slot %d\n"

// Rule returns the entry that puts a database into a slot, or makes it sharded if that is -1. Its text has a fixed width,
// so that the higher slot wins between equal versions, as in 0.4.0.
func Rule(db int, version int64, slot int) definitions.Table {
	return definitions.Table{command.DatabaseKind: {strconv.Itoa(db): {Count: uint64(version), Text: fmt.Sprintf("%05d", slot)}}}
}

func validRule(db int, version int64, slot int) bool {
	return db > 0 && version > 0 && slot >= -1 && slot < model.SlotCount
}

// EachRule visits the rules of a table.
func EachRule(t definitions.Table, visit func(db int, version int64, slot int)) {
	for name, e := range t[command.DatabaseKind] {
		db, _ := strconv.Atoi(name)
		if slot, err := strconv.Atoi(e.Text); err == nil && validRule(db, int64(e.Count), slot) {
			visit(db, int64(e.Count), slot)
		}
	}
}

// RulesText returns the rules of a table as text.
func RulesText(cluster uint64, t definitions.Table) (text string) {
	lines := map[int]string{0: fmt.Sprintf(clusterLine, cluster)}
	EachRule(t, func(db int, version int64, slot int) { lines[db] = fmt.Sprintf(ruleLine, db, version, slot) })
	for _, db := range slices.Sorted(maps.Keys(lines)) {
		text += lines[db]
	}
	return text
}

// ParseRules is the reverse of RulesText.
func ParseRules(text string) (cluster uint64, t definitions.Table, err error) {
	if _, err := fmt.Sscanf(text, clusterLine, &cluster); err != nil {
		return 0, nil, fmt.Errorf("the first line does not name a cluster: %w", err)
	}
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "db ") {
			continue
		}
		var db, slot int
		var version int64
		if _, err := fmt.Sscanf(line, ruleLine, &db, &version, &slot); err != nil || !validRule(db, version, slot) || !strings.HasSuffix(line, "\n") {
			return 0, nil, fmt.Errorf("bad line %.80q", line)
		}
		t = t.Merge(Rule(db, version, slot))
	}
	return cluster, t, nil
}

// checksumWord begins the last line of the file, unless a release up to 0.5.0 has written it.
const checksumWord = "checksum "

func withChecksum(rules string) string { return rules + checksumWord + definitions.Sum(rules) + "\n" }

func parseRulesFile(text string) (definitions.Table, error) {
	rules, _, checked := strings.Cut(text, checksumWord)
	if checked && text != withChecksum(rules) {
		return nil, errors.New("the checksum does not match")
	}
	_, t, err := ParseRules(rules)
	return t, err
}

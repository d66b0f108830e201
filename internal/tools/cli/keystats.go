package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
)

// survey is a walk over all keys for --bigkeys, --memkeys or --hotkeys.
type survey struct {
	*tool
	total, sampled int64
}

// walk visits all keys. After Ctrl-C it returns nil, so that the summary covers the keys so far.
func (s *survey) walk(goal string, visit func(node *session, keys []string) error) error {
	nodes, done, err := s.keyNodes()
	if err != nil {
		return err
	}
	defer done()
	for _, node := range nodes {
		size, err := node.query("DBSIZE")
		if err != nil {
			return err
		}
		s.total += size.Int
		node.query("READONLY") // lets a cluster replica answer; other servers refuse it
	}
	fmt.Fprintf(s.out, "\n# Scanning the entire keyspace to find %s keys as well as\n"+
		"# average sizes per key type.  You can use -i 0.1 to sleep 0.1 sec\n# per 100 SCAN commands (not usually needed).\n\n", goal)
	err = s.scanKeys(nodes, 100, visit)
	if err != nil && !errors.Is(err, errInterrupted) {
		return err
	}
	title := "summary"
	if s.emulates == valkeyCLI {
		title = "Summary"
	}
	fmt.Fprintf(s.out, "\n-------- %s -------\n\n", title)
	if err != nil {
		fmt.Fprint(s.out, s.progress()+" ")
	}
	fmt.Fprintf(s.out, "Sampled %d keys in the keyspace!\n", s.sampled)
	return nil
}

func (s *survey) progress() string {
	return fmt.Sprintf("[%05.2f%%]", min(100*ratio(s.sampled, s.total), 100))
}

func ratio(a, b int64) float64 { return float64(a) / float64(max(b, 1)) }

// keyName quotes a key as redis-cli 8 or valkey-cli does.
func (s *survey) keyName(key string) string {
	if s.emulates == valkeyCLI {
		return "'" + s.printer.quote(key) + "'"
	}
	return s.printer.quote(key)
}

// askEach sends one command for each key. The reply is null for a key that has meanwhile been
// deleted, replaced by another type or moved to another node.
func askEach(node *session, keys []string, command func(i int) []string) ([]resp.Reply, error) {
	var commands []byte
	for i := range keys {
		commands = resp.AppendCommandStrings(commands, command(i)...)
	}
	replies, err := node.pipeline(commands, len(keys), 0)
	for i, v := range replies {
		if v.Err() == nil {
			continue
		}
		if _, moved := node.redirect(v); !moved && resp.ReplyError(v.Str).Code() != "WRONGTYPE" {
			return nil, fmt.Errorf("%s: %s: %w", node.addr, command(i)[0], v.Err())
		}
		replies[i] = resp.Reply{Null: true}
	}
	return replies, err
}

// typeStats is what --bigkeys and --memkeys know about the keys of one type.
type typeStats struct {
	name        string
	sizeCommand string // "" for a type whose elements cannot be counted; its memory is measured
	unit        string

	keys, totalSize, biggestSize int64
	biggest                      string
}

// findBigKeys is --bigkeys and --memkeys.
func (t *tool) findBigKeys() error {
	types := []*typeStats{
		{name: "list", sizeCommand: "LLEN", unit: "items"},
		{name: "hash", sizeCommand: "HLEN", unit: "fields"},
		{name: "stream", sizeCommand: "XLEN", unit: "entries"},
		{name: "string", sizeCommand: "STRLEN", unit: "bytes"},
		{name: "set", sizeCommand: "SCARD", unit: "members"},
		{name: "zset", sizeCommand: "ZCARD", unit: "members"},
	}
	if t.memKeys {
		for _, ts := range types {
			ts.sizeCommand, ts.unit = "", "bytes"
		}
	}
	s, keyBytes := &survey{tool: t}, int64(0)
	err := s.walk("biggest", func(node *session, keys []string) error {
		names, err := askEach(node, keys, func(i int) []string { return []string{"TYPE", keys[i]} })
		if err != nil {
			return err
		}
		var present []string
		var typeOf []*typeStats
		for i, name := range names {
			if name.Null || name.Text() == "none" {
				continue
			}
			at := slices.IndexFunc(types, func(ts *typeStats) bool { return ts.name == name.Text() })
			if at < 0 {
				at, types = len(types), append(types, &typeStats{name: name.Text(), unit: "bytes"})
			}
			present, typeOf = append(present, keys[i]), append(typeOf, types[at])
		}
		sizes, err := askEach(node, present, func(i int) []string { return t.sizeQuery(typeOf[i], present[i]) })
		if err != nil {
			return err
		}
		progress := s.progress()
		for i, size := range sizes {
			if size.Null {
				continue
			}
			ts := typeOf[i]
			s.sampled++
			keyBytes += int64(len(present[i]))
			ts.keys++
			ts.totalSize += size.Int
			if size.Int > ts.biggestSize {
				ts.biggest, ts.biggestSize = present[i], size.Int
				t.printer.linef("%s Biggest %-6s found so far %s with %d %s", progress, ts.name, s.keyName(ts.biggest), size.Int, ts.unit)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(t.out, "Total key length in bytes is %d (avg len %.2f)\n\n", keyBytes, ratio(keyBytes, s.sampled))
	for _, ts := range types {
		if ts.biggestSize > 0 {
			t.printer.linef("Biggest %6s found %s has %d %s", ts.name, s.keyName(ts.biggest), ts.biggestSize, ts.unit)
		}
	}
	fmt.Fprintln(t.out)
	for _, ts := range types {
		t.printer.linef("%d %ss with %d %s (%05.2f%% of keys, avg size %.2f)",
			ts.keys, ts.name, ts.totalSize, ts.unit, 100*ratio(ts.keys, s.sampled), ratio(ts.totalSize, ts.keys))
	}
	return nil
}

func (t *tool) sizeQuery(ts *typeStats, key string) []string {
	switch {
	case ts.sizeCommand != "":
		return []string{ts.sizeCommand, key}
	case t.memSamples >= 0:
		return []string{"MEMORY", "USAGE", key, "SAMPLES", strconv.Itoa(t.memSamples)}
	}
	return []string{"MEMORY", "USAGE", key}
}

// hotKeyCount is how many keys --hotkeys lists.
const hotKeyCount = 16

// findHotKeys is --hotkeys.
func (t *tool) findHotKeys() error {
	type hotKey struct {
		name    string
		counter int64
	}
	var hottest []hotKey // the hottest first
	used := 0            // keys with a counter
	s := &survey{tool: t}
	err := s.walk("hot", func(node *session, keys []string) error {
		counters, err := askEach(node, keys, func(i int) []string { return []string{"OBJECT", "FREQ", keys[i]} })
		if err != nil {
			return err
		}
		progress := s.progress()
		for i, counter := range counters {
			s.sampled++
			if counter.Int > 0 {
				used++
			}
			if counter.Int == 0 || len(hottest) == hotKeyCount && counter.Int <= hottest[hotKeyCount-1].counter {
				continue
			}
			hottest = append(hottest, hotKey{keys[i], counter.Int})
			slices.SortStableFunc(hottest, func(a, b hotKey) int { return cmp.Compare(b.counter, a.counter) })
			hottest = hottest[:min(len(hottest), hotKeyCount)]
			t.printer.linef("%s Hot key %s found so far with counter %d", progress, s.keyName(keys[i]), counter.Int)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, key := range hottest {
		fmt.Fprintf(t.out, "hot key found with counter: %d\tkeyname: %s\n", key.counter, t.printer.quote(key.name))
	}
	if used > len(hottest) { // not in the output, which is that of redis-cli
		fmt.Fprintf(t.errOut, "These are the %d hottest of %d keys with a counter.\n", len(hottest), used)
	}
	return nil
}

// Package conformance tests that every registered value type works with every feature that
// handles values: DUMP and RESTORE, COPY, files, snapshots, slot migration, expiry and so on.
//
// It knows no type. Each type's folder has a file testdata/samples with the commands that create
// some values, and the commands that change any of them:
//
//	sample long                   the next lines create the value "long"
//	9000 RPUSH $key element-$i    a leading number repeats the command, with $i from 1
//	change                        the next lines are one round of changes, with $i its number
//	LPOP $key
//	inspect                       optional: the next lines show state that the digest leaves out
//	XINFO GROUPS $key
//
// $text is 20 kB of text. Strings are compressed in all tests, and compressed_test.go repeats them with every record compressed.
//
// The samples must cover every layout of the type, and one must be big enough for a snapshot to read
// it in pieces if a layout owns memory.
package conformance

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
)

// sample is the recipe for one value.
type sample struct {
	key                     string // "folder:name"
	create, change, inspect []string
}

// samples reads the samples of all types.
func samples(t *testing.T) (all []*sample) {
	t.Helper()
	paths, err := filepath.Glob("../*/testdata/samples")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		var ofType []*sample
		var change, inspect []string
		var lines *[]string
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			switch name, isSample := strings.CutPrefix(line, "sample "); {
			case line == "" || line[0] == '#':
			case isSample:
				s := &sample{key: filepath.Base(filepath.Dir(filepath.Dir(path))) + ":" + name}
				ofType, lines = append(ofType, s), &s.create
			case line == "change":
				lines = &change
			case line == "inspect":
				lines = &inspect
			case lines == nil:
				t.Fatalf("%s: %q comes before the first sample", path, line)
			default:
				*lines = append(*lines, line)
			}
		}
		if len(change) == 0 {
			t.Fatalf("%s has no commands that change a value", path)
		}
		for _, s := range ofType {
			s.change, s.inspect = change, inspect
		}
		all = append(all, ofType...)
	}
	return all
}

// expand returns the commands of a recipe for a key. round is $i in lines without a count.
func expand(lines []string, key string, round int) (commands [][]string) {
	for _, line := range lines {
		words := strings.Fields(strings.NewReplacer("$key", key, "$text", strings.Repeat("some-text,", 2000)).Replace(line))
		first, last := round, round
		if n, err := strconv.Atoi(words[0]); err == nil {
			first, last, words = 1, n, words[1:]
		}
		for i := first; i <= last; i++ {
			command := make([]string, len(words))
			for k, w := range words {
				command[k] = strings.ReplaceAll(w, "$i", strconv.Itoa(i))
			}
			commands = append(commands, command)
		}
	}
	return commands
}

// server runs commands, fails the test at an error reply, and returns the last reply.
type server func(commands ...[]string) resp.Reply

func (run server) do(args ...string) resp.Reply { return run(args) }

// fill creates all samples, and returns their states.
func (run server) fill(all []*sample) map[string]string {
	for _, s := range all {
		run(expand(s.create, s.key, 1)...)
	}
	return run.states(all)
}

// states returns each sample's digest, followed by the replies to its inspect commands.
func (run server) states(all []*sample) map[string]string {
	return run.inspect(all, run.digests(all))
}

// inspect appends the replies to each sample's inspect commands to its entry in states.
func (run server) inspect(all []*sample, states map[string]string) map[string]string {
	for _, s := range all {
		for _, command := range expand(s.inspect, s.key, 1) {
			states[s.key] += " " + run(command).String()
		}
	}
	return states
}

// digests returns the digest of each sample's key.
func (run server) digests(all []*sample) map[string]string {
	sums := map[string]string{}
	for _, s := range all {
		sums[s.key] = run.digest(s.key)
	}
	return sums
}

func (run server) digest(key string) string {
	return run.do("DEBUG", "DIGEST-VALUE", key).Elems[0].Text()
}

func sameStates(t *testing.T, got, want map[string]string) {
	t.Helper()
	for key := range want {
		if got[key] != want[key] {
			t.Errorf("%s has the state %s, want %s", key, got[key], want[key])
		}
	}
}

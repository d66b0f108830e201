package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/inspect"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/skeintest"
)

type inspectRow struct {
	Name        string
	Keys, Bytes int64
}

type inspection struct {
	Keys                           int64
	Prefixes, Types, TTLs, Largest []inspectRow
}

func inspected(t *testing.T, args ...string) (r inspection) {
	t.Helper()
	out := must(t, inspect.Command(nil), append(args, "--json")...)
	if err := json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &r); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	return r
}

func keysByName(rows []inspectRow) map[string]int64 {
	m := map[string]int64{}
	for _, r := range rows {
		if r.Keys > 0 {
			m[r.Name] = r.Keys
		}
	}
	return m
}

// Values of each type come from the snapshot unchanged, from the snapshot with changes, and from the log alone.
func TestAllTypesAreRestoredAndInspected(t *testing.T) {
	t.Parallel()
	source, target, dir := skeintest.Server(t), skeintest.Cluster(t, 2, 0), t.TempDir()
	kinds := []struct{ name, create, change, read string }{
		{"string", "SET %s v EX 9000", "APPEND %s w", "GET %s"},
		{"hash", "HSET %s f v", "HSET %s g w", "HGET %s g"},
		{"ReJSON-RL", `JSON.SET %s $ {"a":[1]}`, "JSON.ARRAPPEND %s $.a 2", "JSON.GET %s"},
		{"MBbloom--", "BF.ADD %s a", "BF.ADD %s b", "DUMP %s"},
		{"vectorset", "VADD %s VALUES 2 1 0 a", `VADD %s VALUES 2 0 1 b SETATTR {"x":1}`, "VGETATTR %s b"},
	}
	for _, k := range kinds {
		do(t, source, fmt.Sprintf(k.create, "old:"+k.name), fmt.Sprintf(k.change, "old:"+k.name), fmt.Sprintf(k.create, "changed:"+k.name))
	}
	await, stop := follow(t, source.Addr(), dir)
	await()
	for _, k := range kinds {
		do(t, source, fmt.Sprintf(k.change, "changed:"+k.name), fmt.Sprintf(k.create, "new:"+k.name), fmt.Sprintf(k.change, "new:"+k.name))
	}
	await()
	stop()
	must(t, restorer.Command(nil), "--yes", dir, target.Addrs()[0])
	types := map[string]int64{}
	for _, k := range kinds {
		types[k.name] = 3
		for _, prefix := range []string{"old:", "changed:", "new:"} {
			read := fmt.Sprintf(k.read, prefix+k.name)
			if got, want := do(t, target.Owner(prefix+k.name), read), do(t, source, read); got != want || got == "" {
				t.Errorf("%s: got %q, want %q", read, got, want)
			}
		}
	}
	want := []map[string]int64{{"old:": 5, "changed:": 5, "new:": 5}, types, {"none": 12, "up to 1 day": 3}}
	for _, where := range []string{dir, source.Addr(), target.Addrs()[1]} {
		r := inspected(t, where)
		if got := []map[string]int64{keysByName(r.Prefixes), keysByName(r.Types), keysByName(r.TTLs)}; !reflect.DeepEqual(got, want) {
			t.Errorf("inspect %s: got %v, want %v", where, got, want)
		}
	}
	for _, k := range inspected(t, dir).Largest {
		if usage := do(t, target.Owner(k.Name), "MEMORY USAGE "+k.Name+" SAMPLES 0"); usage != strconv.FormatInt(k.Bytes, 10) {
			t.Errorf("%s has %d bytes in the backup, and %s after its restore", k.Name, k.Bytes, usage)
		}
	}
}

// A compaction rule changes a key that no command names.
func TestRulesOfTimeSeries(t *testing.T) {
	source, target := skeintest.Server(t), skeintest.Server(t)
	do(t, source, "TS.CREATE raw", "TS.CREATE sums", "TS.CREATERULE raw sums AGGREGATION sum 10", "TS.ADD raw 1 5")
	snapshot := t.TempDir()
	must(t, Command(nil), source.Addr(), snapshot)
	files, _ := filepath.Glob(snapshot + "/*/shard-*")
	compressed, _ := os.ReadFile(files[0])
	var base []byte
	archive.Decompress(bytes.NewReader(compressed), func(r io.Reader) (err error) {
		base, err = io.ReadAll(r)
		return err
	})
	for log, next := range map[string]string{"TS.ADD raw 11 7": "PING", "RENAME raw renamed": "TS.ADD renamed 11 7", "RENAMENX raw new": "TS.ADD new 11 7"} {
		must(t, restorer.Command(nil), "--yes", "--replace", writeAOF(t, t.TempDir(), string(base), log), target.Addr())
		if got := do(t, target, next, "EVAL return(#redis.call('TS.RANGE',KEYS[1],'-','+')..'') 1 sums"); got != "1" {
			t.Errorf("after %s, the rule has written %s samples, want 1", log, got)
		}
	}
}

// SORT BY makes one group of all keys, which is larger here than the memory that a replay may use.
func TestReplayOverflowsIntoAFile(t *testing.T) {
	target := skeintest.Server(t)
	var log strings.Builder
	for i := range 60 {
		fmt.Fprintf(&log, "SETRANGE big%d 1000000 %[1]d;RPUSH list %[1]d;SET weight%[1]d %d;", i, 100-i)
	}
	log.WriteString("SORT list BY weight* LIMIT 0 1 STORE first;DEL big58;SETRANGE again 1000000 x;")
	must(t, restorer.Command(nil), "--yes", "--match", "[fa]*", writeAOF(t, t.TempDir(), "", log.String()), target.Addr())
	if first, again := do(t, target, "LINDEX first 0"), do(t, target, "GET again"); first != "59" || strings.TrimLeft(again, "\x00") != "x" {
		t.Errorf("first is %q, and again has %d bytes that are not zero", first, len(strings.ReplaceAll(again, "\x00", "")))
	}
}

// The backups in testdata must stay readable. testdata/README.md says how they were made.
func TestFormat1(t *testing.T) {
	target, key := skeintest.Server(t), "--identity=testdata/format1-key.txt"
	state := func() string {
		return fmt.Sprint(target.Keys(), do(t, target, "GET a"), do(t, target, "LLEN b"), do(t, target, "FCALL one 0"))
	}
	must(t, Command(nil), "verify", "testdata/format1")
	must(t, restorer.Command(nil), "--yes", "testdata/format1", target.Addr())
	if got, want := state(), "[b c]21"; got != want {
		t.Errorf("at the end: %s, want %s", got, want)
	}
	at := strings.Fields(must(t, Command(nil), "log", "testdata/format1", "DEL", "a"))[0]
	must(t, restorer.Command(nil), "--yes", "--replace", "--to", at, "testdata/format1", target.Addr())
	if got, want := state(), "[a b c]221"; got != want {
		t.Errorf("before DEL a: %s, want %s", got, want)
	}
	if out := must(t, Command(nil), "list", "testdata/format1"); !strings.Contains(out, "gap: the backup was not running") {
		t.Errorf("no gap in:\n%s", out)
	}
	must(t, restorer.Command(nil), "--yes", "--replace", "--users", key, "testdata/format1-encrypted", target.Addr())
	if got, want := state()+do(t, target, "AUTH app secret"), "[b c]21OK"; got != want {
		t.Errorf("encrypted: %s, want %s", got, want)
	}
}

func TestMetrics(t *testing.T) {
	source, dir := skeintest.Server(t), t.TempDir()
	metrics := func(args ...string) map[string]float64 {
		out, _ := run(t.Context(), Command(nil), append([]string{"metrics"}, args...)...)
		m := map[string]float64{}
		for line := range strings.Lines(out) {
			if rest, ok := strings.CutPrefix(line, "skein_backup_"); ok {
				name, value, _ := strings.Cut(strings.TrimSpace(rest), " ")
				m[name], _ = strconv.ParseFloat(value, 64)
			}
		}
		return m
	}
	check := func(when string, alert bool, readable float64, args ...string) {
		t.Helper()
		if m := metrics(args...); len(m) == 0 || m["last_restorable_age_seconds"] > m["max_age_seconds"] != alert || m["readable"] != readable {
			t.Errorf("%s: %v, want the alert to be %t", when, m, alert)
		}
	}
	check("without a backup", true, 1, dir)
	must(t, Command(nil), source.Addr(), dir)
	os.Mkdir(filepath.Join(dir, "21000101T000000.000000Z"), 0o700) // incomplete
	check("after a backup", false, 1, dir)
	check("after a continuous backup has stopped", true, 1, "--max-age=1ms", "testdata/format1")
	if m := metrics("testdata/format1"); m["gaps"] != 1 || m["max_age_seconds"] != 60 {
		t.Errorf("a continuous backup with a gap: %v", m)
	}
	os.WriteFile(filepath.Join(dir, "21000101T000000.000000Z", "manifest.json"), []byte("{"), 0o600)
	check("with a damaged manifest", true, 0, dir)
}

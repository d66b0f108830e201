package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDirectivesOfCurrentPeers(t *testing.T) {
	const protected = "cluster-enabled yes;cluster-bus-port-protected-mode yes;"
	for _, tt := range []struct{ lines, refusal, warning string }{
		{lines: "hash-min-template-entries 4;hash-rdb-load-template-disassembly-threshold 0;backupdirname b;backup-sealed-ttl 0;repl-compression 3"},
		{lines: `off-cpu-tracking yes;preload-file "";json-auto-create-deep-paths no;search-on-timeout return_strict`},
		{lines: "repl-compression lz4;repl-throttling-enabled no;rdbcompression zstd;cluster-replica-no-failover if-empty;maxclients-reserved 0"},
		{lines: "cluster-replica-priority 3", warning: "cluster-replica-priority is set"},
		{lines: "preload-file rdb:/other.rdb", refusal: "only its usual files"},
		{lines: "tls-expected-peer-name node", refusal: "cannot require"},
		{lines: "tls-groups X25519", refusal: "cannot restrict"},
		{lines: "json-auto-create-deep-paths yes", refusal: "missing parents"},
		{lines: "role reader +get;io-threads-client-types all;config-rewrite-source-aware no;notify-keyspace-events Kb"},
		{lines: "config-rewrite-source-aware yes", refusal: "writes only the main file"},
		{lines: "cluster-bus-port-protected-mode yes"},
		{lines: protected + "tls-cluster yes"},
		{lines: protected + "cluster-secret s"},
		{lines: protected, refusal: "could join"},
		{lines: protected + "cluster-secret s;cluster-secret-also none", refusal: "could join"},
	} {
		c, err := load(strings.ReplaceAll(tt.lines, ";", "\n"))
		warned := ""
		if err == nil {
			err = c.WatchGuards(nil, func(text string) { warned += text })
		}

		matches := func(got, want string) bool { return (got == "") == (want == "") && strings.Contains(got, want) }
		if !matches(errText(err), tt.refusal) || !matches(warned, tt.warning) {
			t.Errorf("%s: error %v and warning %q, want %q and %q", tt.lines, err, warned, tt.refusal, tt.warning)
		}
	}
}

func TestAllBadLinesAreNamed(t *testing.T) {
	dir := t.TempDir()
	inner, circle := filepath.Join(dir, "inner"), filepath.Join(dir, "circle")
	for path, text := range map[string]string{inner: "port 1\nsecond 2", circle: strings.Repeat("include "+circle+"\n", 9)} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	_, err := load("first 1\ninclude " + inner + "\nthird \"\ninclude " + inner + ".missing\ninclude " + circle + "\nport x")
	bad, ok := errors.AsType[*LoadError](err)
	if !ok || len(bad.All()) != 6 {
		t.Fatalf("want 6 bad lines, got %v", err)
	}
	for _, want := range []string{"first 1", "line 2 of " + inner, "Unbalanced", "can't open", "too deeply", "port x"} {
		if !strings.Contains(bad.Block("1"), want) {
			t.Errorf("no %q in %s", want, bad.Block("1"))
		}
	}
}

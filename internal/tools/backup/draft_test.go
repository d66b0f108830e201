package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/skeintest"
)

// tripwire calls a function before some text is sent.
type tripwire struct {
	net.Conn
	text string
	call func()
}

func (c tripwire) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(c.text)) {
		c.call()
	}
	return c.Conn.Write(b)
}

// largeHash returns a backup of a hash with 20 fields that expire, which take more than 1 MB.
func largeHash(t *testing.T) string {
	var commands []string
	for i := range 20 {
		commands = append(commands, fmt.Sprintf("HSETEX h EX %d FIELDS 1 f%d %s", 9000+i, i, strings.Repeat("v", 60_000)))
	}
	return backupOf(t, commands...)
}

// Something happens after the restore has sent a few fields of a value that is too large for one command.
func TestRestoreLeavesNoPartOfAKey(t *testing.T) {
	t.Parallel()
	dir := largeHash(t)
	for _, tt := range []struct {
		name, command string // without a command, the restore is interrupted and repeated
		add           bool
		fields        string
		policy        string
	}{
		{"interrupted", "", true, "20", "noeviction"},
		{"interrupted in another mode", "", false, "20", "noeviction"},
		{"the first fields are lost", "FLUSHALL", true, "20", "allkeys-lru"},
		{"they are lost from a draft without a TTL", "FLUSHALL", true, "20", "volatile-lru"},
		{"a client creates the key", "HSET h own 1", true, "1", "noeviction"},
		{"a client creates a key that is to be overwritten", "HSET h own 1", false, "20", "noeviction"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			target := skeintest.Cluster(t, 1, 0).Owner("h")
			do(t, target, "CONFIG SET proto-max-bulk-len 1mb maxmemory-policy "+tt.policy)
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()

			var mu sync.Mutex
			sent := 0
			login := client.Login{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := client.Dial(ctx, addr)
				return tripwire{conn, "HMSET", func() {
					mu.Lock()
					defer mu.Unlock()
					sent++
					if sent == 5 && tt.command == "" {
						interrupt()
						conn.Close()
					} else if sent == 5 {
						do(t, target, tt.command)
					}
				}}, err
			}}
			err := restorer.Run(ctx, restorer.Options{Yes: true, Add: tt.add, Merge: !tt.add, ShiftTTL: true}, []string{dir}, login, target.Addr(), nil, io.Discard)
			if tt.command == "" {
				wantText(t, err, "interrupted")
				_, err = run(t.Context(), restorer.Command(nil), "--yes", "--add", "--shift-ttl", dir, target.Addr())
			}

			check(t, err)
			if got := fmt.Sprintln(target.Keys(), do(t, target, "HLEN h"), do(t, target, "TTL h")); got != "[h] "+tt.fields+" -1\n" {
				t.Errorf("keys, fields and TTL are %s; want %s fields", got, tt.fields)
			}
			if ttl := replies(t, target, "HTTL h FIELDS 1 f0"); strings.Contains(ttl, "-1") {
				t.Errorf("a field has the TTL %s", ttl)
			}
		})
	}
}

func TestDraftIsNoVictimOfAVolatilePolicy(t *testing.T) {
	t.Parallel()
	dir := largeHash(t)
	for _, rules := range []string{"+hlen", "-hlen"} {
		target := skeintest.Server(t)
		do(t, target, "CONFIG SET proto-max-bulk-len 1mb maxmemory-policy volatile-lru", "ACL SETUSER default "+rules)
		var sent atomic.Int32
		login := client.Login{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := client.Dial(ctx, addr)
			return tripwire{conn, "HMSET", func() {
				if sent.Add(1) == 5 { // memory runs short for a moment
					do(t, target, "CONFIG SET maxmemory 1")
					c := connect(t, target)
					c.Call("SET", "other", "1") // it evicts what it can, and is refused
					c.Close()
					do(t, target, "CONFIG SET maxmemory 0")
				}
			}}, err
		}}

		check(t, restorer.Run(t.Context(), restorer.Options{Yes: true, ShiftTTL: true}, []string{dir}, login, target.Addr(), nil, io.Discard))
		wantText(t, do(t, target, "INFO stats"), "\nevicted_keys:0\r")
		wantText(t, do(t, target, "HEXISTS h f0")+do(t, target, "HEXISTS h f19"), "11")
	}
}

// The target has room for the value, but not for the value beside the draft that an interruption has left.
func TestLeftoverDraftDoesNotCountAgainstTheRepeat(t *testing.T) {
	t.Parallel()
	var commands []string
	for i := range 40 {
		commands = append(commands, fmt.Sprintf("HSETEX h EX 9000 FIELDS 1 f%d %s", i, strings.Repeat("v", 400_000)))
	}
	dir := backupOf(t, append(commands, "CONFIG SET rdbcompression no")...)

	for _, mode := range []string{"--merge", "--add"} {
		target := skeintest.Server(t)
		do(t, target, "SET other 1", "CONFIG SET proto-max-bulk-len 1mb maxmemory 28mb")
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var sent atomic.Int32
		login := client.Login{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := client.Dial(ctx, addr)
			return tripwire{conn, "HMSET", func() {
				if sent.Add(1) == 39 {
					do(t, target, "ACL SETUSER default -del")
					interrupt()
				}
			}}, err
		}}
		var out strings.Builder
		wantText(t, restorer.Run(ctx, restorer.Options{Yes: true, Merge: true, ShiftTTL: true}, []string{dir}, login, target.Addr(), nil, &out), "interrupted")
		wantText(t, target.Keys(), "skein-restore-partial")
		wantText(t, out.String(), `unfinished value as "h:skein-restore-partial-`)
		do(t, target, "ACL SETUSER default +del")

		var exact atomic.Bool
		login.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := client.Dial(ctx, addr)
			return tripwire{conn, "SAMPLES\r\n$1\r\n0\r\n", func() { exact.Store(true) }}, err
		}
		o := restorer.Options{Yes: true, Merge: mode == "--merge", Add: mode == "--add", ShiftTTL: true}
		check(t, restorer.Run(t.Context(), o, []string{dir}, login, target.Addr(), nil, io.Discard))
		wantText(t, fmt.Sprint(target.Keys(), do(t, target, "HLEN h")), "[h other]40")
		if !exact.Load() {
			t.Error("the draft was measured from a sample, by which Valkey can be far off")
		}
	}
}

func TestUnfinishedRestoreDeletesItsDraft(t *testing.T) {
	t.Parallel()
	dir := largeHash(t)
	for _, cause := range []string{"OOM", "interrupted"} {
		target := skeintest.Server(t)
		do(t, target, "CONFIG SET proto-max-bulk-len 1mb maxmemory-policy volatile-lru")
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var sent atomic.Int32
		login := client.Login{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := client.Dial(ctx, addr)
			return tripwire{conn, "HMSET", func() {
				if n := sent.Add(1); n == 5 && cause == "OOM" {
					do(t, target, "CONFIG SET maxmemory 1")
				} else if n == 5 {
					interrupt()
				}
			}}, err
		}}

		wantText(t, restorer.Run(ctx, restorer.Options{Yes: true, ShiftTTL: true}, []string{dir}, login, target.Addr(), nil, io.Discard), cause)
		wantText(t, target.Keys(), "[skein:restore-in-progress]")
	}
}

func TestRepeatRemovesADraftThatItDoesNotBuild(t *testing.T) {
	t.Parallel()
	dir, target := largeHash(t), skeintest.Server(t) // it takes the value in one command
	do(t, target, "HSET h:skein-restore-partial-a6t f0 v", "SET h:skein-restore-partial-own 1")

	must(t, restorer.Command(nil), "--yes", "--merge", "--shift-ttl", dir, target.Addr())
	wantText(t, target.Keys(), "[h h:skein-restore-partial-own]")
}

func TestOnlyAValueInPiecesNeedsMoreRights(t *testing.T) {
	t.Parallel()
	args, target := []string{"--replace", "--yes", "--shift-ttl", largeHash(t)}, skeintest.Server(t)
	do(t, target, "FLUSHALL", "SET kept 1", "CONFIG SET proto-max-bulk-len 1mb", "ACL SETUSER default +@all -hpexpireat")
	_, err := run(t.Context(), restorer.Command(nil), append(args, target.Addr())...)
	wantText(t, err, "refuses HPEXPIREAT")
	wantText(t, target.Keys(), "[kept]")

	do(t, target, "CONFIG SET proto-max-bulk-len 2mb")
	must(t, restorer.Command(nil), append(args, target.Addr())...)
	wantText(t, do(t, target, "HLEN h"), "20")
}

func TestValueInPiecesNeedsNoRightToRename(t *testing.T) {
	t.Parallel()
	dir, target := largeHash(t), skeintest.Server(t)
	restore := func(mode string) error {
		_, err := run(t.Context(), restorer.Command(nil), "--yes", "--shift-ttl", mode, dir, target.Addr())
		return err
	}
	for _, rules := range []string{"-pexpire", "-persist -get", "-rename", "-renamenx", "resetkeys ~h ~skein:*"} {
		expect := func(mode, fields string) {
			t.Helper()
			check(t, restore(mode))
			if got := fmt.Sprint(target.Keys(), do(t, target, "HLEN h")); got != "[h]"+fields {
				t.Errorf("%s with %s: keys and fields are %s; want %s fields", mode, rules, got, fields)
			}
		}
		do(t, target, "HSET h own 1", "ACL SETUSER default +@all -config "+rules)
		expect("--merge", "20")
		do(t, target, "HDEL h f0")
		expect("--add", "19")

		do(t, target, "SET skein:restore-in-progress 1")
		wantText(t, restore("--add"), "only a part of the key")
		do(t, target, "DEL h")
		expect("--add", "20")
	}
}

func TestValueInPiecesMayVanishBeforeItsRename(t *testing.T) {
	t.Parallel()
	target := skeintest.Server(t)
	do(t, target, "CONFIG SET proto-max-bulk-len 1mb")
	login := client.Login{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := client.Dial(ctx, addr)
		return tripwire{conn, "HPEXPIREAT", func() { do(t, target, "FLUSHALL") }}, err
	}}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	check(t, restorer.Run(ctx, restorer.Options{Yes: true, ShiftTTL: true}, []string{largeHash(t)}, login, target.Addr(), nil, io.Discard))
	wantText(t, target.Keys(), "[]")
}

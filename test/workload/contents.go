package workload

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
)

// Contents describes a server's data: for each key, as "database key", its value, its expiry
// times and its consumer groups. Two servers that ran the same commands at different times
// have equal Contents, because of an expiry that is less than a year away it only says that
// there is one.
type Contents map[string]string

// ReadContents reads the first dbs databases of a node, which may be a replica in a cluster.
func ReadContents(t testing.TB, n *proc.Node, dbs int) Contents {
	t.Helper()
	ctx, all := context.Background(), Contents{}
	conn := n.Client().Conn()
	defer conn.Close()
	defer conn.Select(ctx, 0)
	conn.ReadOnly(ctx) // a standalone server may refuse it
	run := func(pipe redis.Pipeliner) {
		if _, err := pipe.Exec(ctx); err != nil {
			t.Fatalf("reading the data of %s: %v", n, err)
		}
	}
	for db := range dbs {
		pipe := conn.Pipeline()
		pipe.Select(ctx, db)
		keys := pipe.Keys(ctx, "*")
		run(pipe)
		type answers struct{ kind, digest, expiry, fields, more *redis.Cmd }
		of := make([]answers, len(keys.Val()))
		for i, key := range keys.Val() {
			of[i] = answers{kind: pipe.Do(ctx, "TYPE", key), digest: pipe.Do(ctx, "DEBUG", "DIGEST-VALUE", key), expiry: pipe.Do(ctx, "PEXPIRETIME", key)}
		}
		run(pipe)
		for i, key := range keys.Val() {
			switch of[i].kind.Val() {
			case "hash": // the digest covers all values, and which fields expire
				of[i].fields = pipe.Do(ctx, "HPEXPIRETIME", key, "FIELDS", 8, 0, 1, 2, 3, 4, 5, 6, 7)
			case "stream":
				of[i].more = pipe.Do(ctx, "XINFO", "STREAM", key, "FULL")
			}
		}
		run(pipe)
		for i, key := range keys.Val() {
			a := of[i]
			text := fmt.Sprint(a.kind.Val(), " ", a.digest.Val(), " expires ", expiry(a.expiry.Val()))
			if a.fields != nil {
				for _, at := range a.fields.Val().([]any) {
					text += " " + expiry(at)
				}
			}
			if a.more != nil {
				text += " " + streamState(a.more.Val().([]any))
			}
			all[fmt.Sprint(db, " ", key)] = text
		}
	}
	return all
}

// ReadStreams describes only the streams of the first dbs databases, without their entries. It
// works with every kind of server.
func ReadStreams(t testing.TB, n *proc.Node, dbs int) Contents {
	t.Helper()
	ctx, all := context.Background(), Contents{}
	conn := n.Client().Conn()
	defer conn.Close()
	defer conn.Select(ctx, 0)
	for db := range dbs {
		conn.Select(ctx, db)
		keys := conn.ScanType(ctx, 0, "*", 1000, "stream").Iterator()
		for keys.Next(ctx) {
			info, err := conn.Do(ctx, "XINFO", "STREAM", keys.Val(), "FULL").Slice()
			if err != nil {
				t.Fatalf("reading stream %s of %s: %v", keys.Val(), n, err)
			}
			all[fmt.Sprint(db, " ", keys.Val())] = streamState(info)
		}
		if err := keys.Err(); err != nil {
			t.Fatalf("reading the streams of %s: %v", n, err)
		}
	}
	return all
}

func expiry(unixMs any) string {
	if at := unixMs.(int64); at > 0 && at < time.Now().AddDate(1, 0, 0).UnixMilli() {
		return "soon"
	}
	return fmt.Sprint(unixMs)
}

// streamState describes a reply to XINFO STREAM FULL, without times and without what depends on
// the layout in memory.
func streamState(info []any) string {
	stream := fieldsOf(info)
	text := fmt.Sprint("last ", stream["last-generated-id"], " added ", stream["entries-added"], " deleted ", stream["max-deleted-entry-id"])
	for _, g := range stream["groups"].([]any) {
		group := fieldsOf(g.([]any))
		text += fmt.Sprint("; group ", group["name"], " at ", group["last-delivered-id"], " read ", group["entries-read"], " pending")
		for _, p := range group["pending"].([]any) {
			entry := p.([]any) // ID, consumer, time, deliveries
			text += fmt.Sprint(" ", entry[0], "/", entry[1], "/", entry[3])
		}
		for _, c := range group["consumers"].([]any) {
			text += fmt.Sprint(" consumer ", fieldsOf(c.([]any))["name"])
		}
	}
	return text
}

func fieldsOf(pairs []any) map[any]any {
	m := map[any]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		m[pairs[i]] = pairs[i+1]
	}
	return m
}

// Diff describes the first few differences between c and want, or returns "".
func (c Contents) Diff(want Contents) string {
	both := maps.Clone(want)
	maps.Copy(both, c)
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if c[key] != want[key] {
			lines = append(lines, fmt.Sprintf("%s\n\t got %q\n\twant %q", key, c[key], want[key]))
		}
	}
	if len(lines) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d keys differ:\n%s", len(lines), len(both), strings.Join(lines[:min(len(lines), 5)], "\n"))
}

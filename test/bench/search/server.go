package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// A server is a process that listens on a Unix socket in a directory of its own.
type server struct {
	*redis.Client
	program, dir string
	cmd          *exec.Cmd
}

var ctx = context.Background()

func startServer(program string) *server {
	s := &server{program: program, dir: must(os.MkdirTemp("", "search"))}
	s.start()
	return s
}

func (s *server) start() {
	socket := filepath.Join(s.dir, "socket")
	os.Remove(socket)
	s.cmd = exec.Command(s.program, "--port", "0", "--unixsocket", socket, "--dir", s.dir, "--save", "")
	check(s.cmd.Start())
	s.Client = redis.NewClient(&redis.Options{Network: "unix", Addr: socket, Protocol: 2, ReadTimeout: time.Minute})
	s.await(func() bool {
		_, err := os.Stat(socket)
		return err == nil && s.DBSize(ctx).Err() == nil
	})
}

func (s *server) await(ready func() bool) {
	for start := time.Now(); !ready(); time.Sleep(50 * time.Millisecond) {
		if time.Since(start) > 2*time.Minute {
			s.close()
			panic(s.program + " did not get ready")
		}
	}
}

func (s *server) stop() {
	s.Close()
	s.cmd.Process.Kill()
	s.cmd.Wait()
}

func (s *server) close() {
	s.stop()
	os.RemoveAll(s.dir)
}

func (s *server) cpu() float64 {
	info := must(s.InfoMap(ctx, "cpu").Result())["CPU"]
	return must(strconv.ParseFloat(info["used_cpu_user"], 64)) + must(strconv.ParseFloat(info["used_cpu_sys"], 64))
}

func (s *server) strings(args ...any) (reply []string) {
	for _, v := range must(s.Do(ctx, args...).Slice()) {
		reply = append(reply, fmt.Sprint(v))
	}
	return reply
}

func (s *server) createIndex(fields string) {
	args := []any{"FT.CREATE", "idx", "SCHEMA"}
	for _, word := range strings.Fields(fields) {
		args = append(args, word)
	}
	check(s.Do(ctx, args...).Err())
	s.awaitIndex(0)
}

func (s *server) awaitIndex(docs int) {
	s.await(func() bool {
		info := s.strings("FT.INFO", "idx")
		return info[slices.Index(info, "indexing")+1] == "0" && info[slices.Index(info, "num_docs")+1] == fmt.Sprint(docs)
	})
}

// load sends n commands in pipelines of 100.
func (s *server) load(n int, command func(i int) []any) {
	p := s.Pipeline()
	for i := range n {
		if p.Do(ctx, command(i)...); p.Len() == 100 || i == n-1 {
			must(p.Exec(ctx))
		}
	}
}

// measureWrites measures what an index adds to HSET of a new key, and to a start from a snapshot.
func measureWrites() {
	if *skein == "" {
		return
	}
	entries := readEntries()
	_, vectors := readImages("train", documents)
	table("Fields", "Keys", "HSET", "Start", "HSET, indexed", "Start, indexed")
	for _, w := range []struct {
		name, fields string
		n            int
		command      func(i int) []any
	}{
		{"a TAG and a NUMERIC", "t TAG n NUMERIC", 500_000, func(i int) []any { return []any{"HSET", i, "t", i % 1000, "n", i * 7919 % 100_000} }},
		{"a TEXT (dictionary entry)", "body TEXT", len(entries), func(i int) []any { return []any{"HSET", i, "body", entries[i]} }},
		{"an HNSW vector (image)", vectorField("COSINE"), documents, func(i int) []any { return []any{"HSET", i, "v", vectors[i]} }},
	} {
		measure := func(indexed bool) string {
			s := startServer(*skein)
			defer s.close()
			if indexed {
				s.createIndex(w.fields)
			}
			writing := seconds(s.cpu, func() { s.load(w.n, w.command) })
			check(s.Save(ctx).Err())
			s.stop()
			if s.start(); indexed {
				s.awaitIndex(w.n)
			}
			return fmt.Sprintf("%.1f µs | %.2f s", writing*1e6/float64(w.n), s.cpu())
		}
		fmt.Printf("| %s | %d | %s | %s |\n", w.name, w.n, measure(false), measure(true))
	}
}

package workload

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
)

// Mirror is a client that sends each request to the servers under test and then to a
// reference server, and compares the replies to writes. It belongs to one goroutine.
type Mirror struct {
	*Random

	primaries []*redis.Client
	at        int // index of the primary that served the last request
	reference *redis.Client
}

// NewMirror returns a client of the primaries of a cluster, or of one standalone server.
func NewMirror(t testing.TB, seed uint64, client int, reference *proc.Node, primaries ...*proc.Node) *Mirror {
	t.Helper()
	m := &Mirror{Random: NewRandom(t, reference, seed, client)}
	m.reference = reference.NewClient(m.DB)
	for _, n := range primaries {
		m.primaries = append(m.primaries, n.NewClient(m.DB))
	}
	return m
}

// Send runs a request on both sides.
func (m *Mirror) Send(r Request) error {
	got, err := m.serve(r)
	if err != nil {
		return err
	}
	if !r.Writes {
		return nil
	}
	if popped, ok := got.([]any); ok && r.Commands[0][0] == "SPOP" { // a random choice, which the reference has to follow
		if len(popped) == 0 {
			return nil
		}
		r.Commands = [][]any{append([]any{"SREM", r.Commands[0][1]}, popped...)}
		got = int64(len(popped))
	}
	want, err := exchange(m.reference, r)
	if err != nil {
		return fmt.Errorf("reference: %w", err)
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		return fmt.Errorf("%.2000s\nreplied %.500s\nthe reference replied %.500s", fmt.Sprintf("%q", r.Commands), fmt.Sprint(got), fmt.Sprint(want))
	}
	return nil
}

// serve tries the primaries in turn until one serves the request's slot.
func (m *Mirror) serve(r Request) (reply any, err error) {
	for end := time.Now().Add(proc.Patience); ; m.at = (m.at + 1) % len(m.primaries) {
		if reply, err = exchange(m.primaries[m.at], r); err != nil || !wrongNode(reply) {
			return reply, err
		}
		if time.Now().After(end) {
			return nil, fmt.Errorf("no primary serves %.200s: %v", fmt.Sprint(r.Commands), reply)
		}
	}
}

// wrongNode reports whether a reply says that the request did not run because its slot is elsewhere.
func wrongNode(reply any) bool {
	err, ok := reply.(error)
	return ok && (strings.HasPrefix(err.Error(), "MOVED ") || strings.Contains(err.Error(), "non local key"))
}

// exchange sends the commands of a request and returns the last reply, or the first that sends
// the client elsewhere. An error reply is returned as a reply; err is for a failed connection.
func exchange(c *redis.Client, r Request) (reply any, err error) {
	ctx, pipe := context.Background(), c.Pipeline()
	for _, cmd := range r.Commands {
		pipe.Do(ctx, cmd...)
	}
	cmds, _ := pipe.Exec(ctx)
	for _, cmd := range cmds {
		var refusal redis.Error
		switch reply, err = cmd.(*redis.Cmd).Result(); {
		case errors.As(err, &refusal):
			if reply = err; wrongNode(reply) {
				return reply, nil
			}
		case err != nil:
			return nil, err
		}
	}
	return reply, nil
}

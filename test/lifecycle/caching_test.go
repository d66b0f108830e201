package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	wire "github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// caching keeps keys of all shards in a client-side cache, and changes them over other connections. Invariant: after
// a change, the key is invalidated, the cache is flushed, or the caching connection is closed, which the event must explain.
type caching struct {
	tag, node   string
	turn, loads int
	conn        *wire.Conn
	cached      map[string]bool
}

func newCaching(tag string) application { return &caching{tag: tag, cached: map[string]bool{}} }

func (w *caching) step(c *client) (err error) {
	w.turn++
	key := fmt.Sprint([]string{w.tag, ""}[w.turn%2], "cached:", w.turn%8)
	if c.do(key, command{"SET", key, fmt.Sprint(w.turn)}).failure != "" {
		return nil
	}
	for w.cached[key] && err == nil {
		_, err = w.next()
	}
	if wire.TimedOut(err) {
		defer w.disconnect()
		return fmt.Errorf("%s has changed, but is still cached", key)
	}
	if err == nil {
		err = w.load(c, key)
	}
	if err != nil {
		c.judge(w.node, connectionFailure(err))
		w.disconnect()
	}
	return nil
}

// load reads a key into the cache.
func (w *caching) load(c *client, key string) (err error) {
	commands := []command{{"GET", key}}
	if w.conn == nil {
		w.node = c.traffic.entry()
		if w.conn, err = c.connect(w.node); err != nil {
			return err
		}
		delete(c.conns, w.node)
		c.conns["caching"] = w.conn // which closes it at the end
		commands = append([]command{{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}}, commands...)
	}
	for _, args := range commands {
		w.conn.Write(resp.AppendCommandStrings(nil, args...)) // if it fails, so does next
		for pushed := true; pushed; {
			if pushed, err = w.next(); err != nil {
				return err
			}
		}
	}
	w.cached[key], w.loads = true, w.loads+1
	return nil
}

// next reads a reply, or applies an invalidation.
func (w *caching) next() (pushed bool, err error) {
	w.conn.SetDeadline(time.Now().Add(patience / 2))
	r, err := w.conn.Next()
	if err != nil || r.Kind != resp.Push {
		return false, cmp.Or(err, r.Err())
	}
	if r.Elems[1].Null {
		clear(w.cached)
	}
	for _, key := range r.Elems[1].Elems {
		delete(w.cached, key.Text())
	}
	return true, nil
}

func (w *caching) disconnect() {
	if clear(w.cached); w.conn != nil {
		w.conn.Close()
		w.conn = nil
	}
}

func (w *caching) check(reader) error {
	if w.loads == 0 {
		return errors.New("no key was ever cached")
	}
	return nil
}

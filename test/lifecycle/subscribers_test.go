package lifecycle

import (
	"errors"
	"fmt"
	"strings"
	"time"

	wire "github.com/skeindb/skein/internal/base/client"
)

// subscribers sends messages and causes keyspace events through changing nodes. Invariant: a subscriber gets each of them
// once and in order, or is disconnected.
type subscribers struct {
	key         string
	turn, heard int
	conn        *wire.Conn
}

func newSubscribers(tag string) application { return &subscribers{key: tag + "announced"} }

func (w *subscribers) step(c *client) error {
	if w.conn == nil && w.subscribe(c) != nil {
		w.disconnect()
		return nil
	}
	w.turn++
	text := func(n int) string { return fmt.Sprint(w.turn, ".", n) }
	for _, commands := range [][]command{
		{{"PUBLISH", w.key, text(1)}},
		{{"MULTI"}, {"ZINCRBY", w.key, "1", "n"}, {"PUBLISH", w.key, text(2)}, {"EXEC"}, {"PUBLISH", w.key, text(3)}},
	} {
		if c.do(w.key, commands...).outcome != acknowledged {
			w.disconnect() // nobody knows what it should get
			return nil
		}
	}
	for _, want := range []string{text(1), "zincr", text(2), text(3)} {
		w.conn.SetDeadline(time.Now().Add(patience / 2))
		r, err := w.conn.Next()
		if err == nil && r.Elems[len(r.Elems)-1].Text() == want {
			w.heard++
			continue
		}
		defer w.disconnect()
		for err == nil { // later messages may arrive before the disconnection
			_, err = w.conn.Next()
		}
		if wire.TimedOut(err) {
			return fmt.Errorf("the subscriber stays connected, but has got %v instead of %s", r.Elems, want)
		}
		break
	}
	return nil
}

// subscribe also chooses new channels, so that no late message of an earlier attempt arrives.
func (w *subscribers) subscribe(c *client) (err error) {
	addr := c.traffic.entry()
	if w.conn, err = c.connect(addr); err != nil {
		return err
	}
	delete(c.conns, addr)
	c.conns["subscriber"] = w.conn // which closes it at the end
	w.key = fmt.Sprint(w.key[:strings.IndexByte(w.key, '}')+1], "announced:", w.turn)
	for _, args := range []command{{"SUBSCRIBE", w.key}, {"PSUBSCRIBE", "__keyspace@*__:" + w.key}} {
		if _, err := w.conn.Ask(patience, args...); err != nil {
			return err
		}
	}
	return nil
}

func (w *subscribers) disconnect() {
	if w.conn != nil {
		w.conn.Close()
		w.conn = nil
	}
}

func (w *subscribers) check(reader) error {
	if w.heard == 0 {
		return errors.New("no message has arrived")
	}
	return nil
}

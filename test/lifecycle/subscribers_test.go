package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	wire "github.com/skeindb/skein/internal/base/client"
)

// subscribers sends messages and causes keyspace events through changing nodes. Invariant: a subscriber gets each of them
// once and in order, or is disconnected, which the event must explain.
type subscribers struct {
	key, node   string
	turn, heard int
	conn        *wire.Conn
}

func newSubscribers(tag string) application { return &subscribers{key: tag + "announced"} }

func (w *subscribers) step(c *client) error {
	if w.conn == nil {
		if err := w.subscribe(c); err != nil {
			w.lost(c, err)
			return nil
		}
	}
	w.turn++
	text := func(n int) string { return fmt.Sprint(w.turn, ".", n) }
	for _, commands := range [][]command{
		{{"PUBLISH", w.key, text(1)}},
		{{"MULTI"}, {"ZINCRBY", w.key, "1", "n"}, {"PUBLISH", w.key, text(2)}, {"EXEC"}, {"PUBLISH", w.key, text(3)}},
	} {
		if c.do(w.key, commands...).outcome != acknowledged {
			if err := w.subscribe(c); err != nil { // nobody knows what the old channels should get
				w.lost(c, err)
			}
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
		for err == nil { // later messages may arrive before the disconnection
			_, err = w.conn.Next()
		}
		if wire.TimedOut(err) {
			w.disconnect()
			return fmt.Errorf("the subscriber stays connected, but has got %v instead of %s", r.Elems, want)
		}
		w.lost(c, err)
		break
	}
	return nil
}

// subscribe also chooses new channels, so that no late message of an earlier attempt arrives.
func (w *subscribers) subscribe(c *client) (err error) {
	if w.conn == nil {
		w.node = c.traffic.entry()
		if w.conn, err = c.connect(w.node); err != nil {
			return err
		}
		delete(c.conns, w.node)
		c.conns["subscriber"] = w.conn // which closes it at the end
	}
	w.key = fmt.Sprint(w.key[:strings.IndexByte(w.key, '}')+1], "announced:", w.turn)
	w.conn.SetDeadline(time.Now().Add(patience))
	fmt.Fprintf(w.conn, "UNSUBSCRIBE\r\nPUNSUBSCRIBE\r\nSUBSCRIBE %s\r\nPSUBSCRIBE __keyspace@*__:%[1]s\r\n", w.key) // if it fails, so does Next
	for {
		r, err := w.conn.Next()
		if err = cmp.Or(err, r.Err()); err != nil || r.Elems[0].Text() == "psubscribe" {
			return err
		}
	}
}

func (w *subscribers) lost(c *client, err error) {
	c.judge(w.node, connectionFailure(err))
	w.disconnect()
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

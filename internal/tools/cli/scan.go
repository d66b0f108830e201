package cli

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/tools/terminal"
)

// scanCount is the COUNT of SCAN unless --count or -i says otherwise. -i is a pause for each call,
// so with it the server's default applies, as in redis-cli.
const scanCount = 1000

// keyNodes returns a session for each node whose keys are wanted. Call done when finished.
func (t *tool) keyNodes() (nodes []*session, done func(), err error) {
	t.state.resp3 = false
	if err := t.connect(); err != nil {
		return nil, nil, err
	}
	var l *layout
	if t.wholeCluster() {
		if l, err = t.layout(); err != nil {
			return nil, nil, err
		}
	}
	if l == nil {
		return []*session{t.session}, func() {}, nil
	}
	for _, addr := range l.primaries {
		nodes = append(nodes, t.at(addr))
	}
	return nodes, func() {
		for _, node := range nodes {
			node.hangUp()
		}
	}, nil
}

// scanKeys calls visit with each batch of keys of the nodes. It pauses for -i after every
// pauseEvery calls of SCAN.
func (t *tool) scanKeys(nodes []*session, pauseEvery int, visit func(node *session, keys []string) error) error {
	args := []string{"SCAN", "0"}
	if t.pattern != "" {
		args = append(args, "MATCH", t.pattern)
	}
	if t.count > 0 || t.interval == 0 {
		args = append(args, "COUNT", strconv.Itoa(cmp.Or(t.count, scanCount)))
	}
	calls := 0
	for _, node := range nodes {
		for {
			v, err := node.query(args...)
			if err != nil {
				return err
			}
			if len(v.Elems) != 2 {
				return fmt.Errorf("%s: unexpected reply to SCAN", node.addr)
			}
			var keys []string
			for _, key := range v.Elems[1].Elems {
				keys = append(keys, key.Text())
			}
			if err := visit(node, keys); err != nil {
				return err
			}
			if args[1] = v.Elems[0].Text(); args[1] == "0" {
				break
			}
			if calls++; calls%pauseEvery == 0 && !t.sleep(seconds(t.interval)) {
				return errInterrupted
			}
		}
	}
	return nil
}

// listKeys is --scan.
func (t *tool) listKeys() error {
	nodes, done, err := t.keyNodes()
	if err != nil {
		return err
	}
	defer done()
	return t.scanKeys(nodes, 1, func(_ *session, keys []string) error {
		var b strings.Builder
		for _, key := range keys {
			if t.format == pretty {
				key = t.printer.quote(key)
			} else if t.printer.escape {
				key = terminal.Escape(key)
			}
			b.WriteString(key + "\n")
		}
		return t.printer.write(b.String())
	})
}

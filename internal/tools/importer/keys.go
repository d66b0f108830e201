package importer

import (
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// keyFinder finds the keys of commands. It asks the server that ran them, so it also knows
// commands that are newer than this program. One goroutine uses it.
type keyFinder struct {
	link   *link
	reopen func() (*link, error)
	ranges map[string]keyRange // by the command's name in lower case
}

// keyRange says which arguments are keys, as COMMAND INFO does. A negative last counts from the
// end. The zero value means that the server has to be asked for each call.
type keyRange struct{ first, last, step int }

// newKeyFinder returns a finder that asks on l, if the server allows that.
func newKeyFinder(l *link, reopen func() (*link, error)) (*keyFinder, error) {
	for _, args := range [][]string{{"COMMAND", "INFO", "del"}, {"COMMAND", "GETKEYS", "del", "k"}} {
		if _, err := l.one(args...); err != nil {
			return nil, err
		}
	}
	// These commands write only one of their keys. The others may be large, and need no new copy.
	ranges := map[string]keyRange{"bitop": {2, 2, 1}, "copy": {2, 2, 1}, "xgroup": {2, 2, 1}}
	for _, name := range strings.Fields("sdiffstore sinterstore sunionstore zdiffstore zinterstore zunionstore zrangestore geosearchstore pfmerge") {
		ranges[name] = keyRange{1, 1, 1}
	}
	return &keyFinder{l, reopen, ranges}, nil
}

func (f *keyFinder) close() { f.link.Close() }

// one sends a command. The link is rarely used, so the server may have closed it as idle.
func (f *keyFinder) one(args ...string) (resp.Reply, error) {
	v, err := f.link.one(args...)
	if err == nil || client.Refused(err) {
		return v, err
	}
	l, err := f.reopen()
	if err != nil {
		return v, err
	}
	f.link.Close()
	f.link = l
	return l.one(args...)
}

// written returns the keys that a command may have changed, or none if that is unknown.
func (f *keyFinder) written(args []string) (names []string, err error) {
	name := strings.ToLower(args[0])
	if name == "eval" || name == "evalsha" { // Redis 6 can replicate a script, which may use undeclared keys
		return nil, nil
	}
	r, known := f.ranges[name]
	if !known {
		if r, err = f.lookUp(name); err != nil {
			return nil, err
		}
		f.ranges[name] = r
	}
	if r == (keyRange{}) {
		return f.ask(args)
	}
	if r.last < 0 {
		r.last += len(args)
	}
	for i := r.first; i <= min(r.last, len(args)-1); i += r.step {
		names = append(names, args[i])
	}
	return names, nil
}

func (f *keyFinder) lookUp(name string) (r keyRange, err error) {
	v, err := f.one("COMMAND", "INFO", name)
	if err != nil || len(v.Elems) != 1 || len(v.Elems[0].Elems) < 6 {
		return r, err
	}
	info := v.Elems[0].Elems // name, arity, flags, first key, last key, step
	for _, flag := range info[2].Elems {
		if flag.Text() == "movablekeys" {
			return r, nil
		}
	}
	if info[3].Int > 0 && info[5].Int > 0 {
		r = keyRange{int(info[3].Int), int(info[4].Int), int(info[5].Int)}
	}
	return r, nil
}

func (f *keyFinder) ask(args []string) (names []string, err error) {
	v, err := f.one(append([]string{"COMMAND", "GETKEYS"}, args...)...)
	if client.Refused(err) { // the command has no keys
		return nil, nil
	}
	for _, e := range v.Elems {
		names = append(names, e.Text())
	}
	return names, err
}

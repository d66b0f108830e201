package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/glob"
)

// Change is one directive whose value CONFIG SET has replaced. Old and New are as CONFIG
// GET shows them.
type Change struct{ Name, Old, New string }

// hook is a function that follows some directives.
type hook struct {
	names map[string]bool
	same  bool // also called for values that did not change
	fn    func([]Change) error
}

// OnChange registers fn to follow a directive at run time. It is called after the fields
// have their new values, on the goroutine of CONFIG SET, and must not call Set or Assign.
// If it fails, or another hook of the same CONFIG SET does, all values are restored, and
// the hooks that had succeeded are called again with old and new exchanged. Register
// hooks before the server runs.
func (c *Config) OnChange(name string, fn func(old, new string) error) {
	c.OnChanges(func(changes []Change) error { return fn(changes[0].Old, changes[0].New) }, name)
}

// OnChanges registers fn for several directives that take effect together, such as bind
// and port. It is called once for all that one CONFIG SET has changed, or twice if only some of
// these are set first (setFirst). Without names it follows all directives, and is called once.
func (c *Config) OnChanges(fn func([]Change) error, names ...string) {
	c.addHook(hook{fn: fn}, names)
}

// OnSet is OnChanges for directives that name files: fn is also called if a directive is
// set to the value that it already has, since the file may have changed.
func (c *Config) OnSet(fn func([]Change) error, names ...string) {
	c.addHook(hook{fn: fn, same: true}, names)
}

func (c *Config) addHook(h hook, names []string) {
	h.names = make(map[string]bool)
	for _, name := range names {
		d := c.lookup(name)
		if d == nil {
			panic(fmt.Sprintf("config: hook for unknown directive %q", name))
		}
		h.names[d.Name] = true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hooks = append(c.hooks, h)
}

// Pair is one line of CONFIG GET's reply.
type Pair struct{ Name, Value string }

// Get returns the directives whose names match one of the patterns, each once. An alias
// counts as a name of its own. A name that is given in full is returned as it was
// written. Names that a pattern has found come in their order.
func (c *Config) Get(patterns ...string) []Pair {
	c.mu.Lock()
	defer c.mu.Unlock()
	asked := make(map[string]string) // lower case -> as written
	var globs [][]byte
	for _, p := range patterns {
		if strings.ContainsAny(p, "[*?") {
			globs = append(globs, []byte(p))
		} else if _, dup := asked[strings.ToLower(p)]; !dup {
			asked[strings.ToLower(p)] = p
		}
	}
	var pairs []Pair
	add := func(d *Directive, name string) {
		shown, match := asked[name]
		if !match && !d.Has(Hidden) {
			shown = name
			for _, g := range globs {
				if match = glob.Match(g, []byte(name), true); match {
					break
				}
			}
		}
		if match {
			pairs = append(pairs, Pair{shown, d.kind.format(d.kind.load())})
		}
	}
	if len(globs) == 0 { // the usual case: no walk
		for _, p := range patterns {
			low := strings.ToLower(p)
			if d := c.byName[low]; d != nil && asked[low] == p {
				add(d, low)
				delete(asked, low)
			}
		}
		return pairs
	}
	for _, n := range c.sortedNames() {
		add(n.d, n.name)
	}
	if len(asked) > 0 { // these may be written in capitals
		slices.SortFunc(pairs, func(a, b Pair) int { return strings.Compare(a.Name, b.Name) })
	}
	return pairs
}

// naming is a directive with its name or one of its aliases.
type naming struct {
	name string
	d    *Directive
}

// sortedNames returns all names and aliases in their order. The caller holds c.mu.
func (c *Config) sortedNames() []naming {
	if c.sorted == nil {
		for name, d := range c.byName {
			c.sorted = append(c.sorted, naming{name, d})
		}
		slices.SortFunc(c.sorted, func(a, b naming) int { return strings.Compare(a.name, b.name) })
	}
	return c.sorted
}

// SetError is a refused CONFIG SET. Error returns the whole error reply after the dash.
type SetError struct {
	Name  string // as the client wrote it
	Cause error  // nil if there is no such directive
}

func (e *SetError) Error() string {
	if e.Cause == nil {
		return fmt.Sprintf("ERR Unknown option or number of arguments for CONFIG SET - '%s'", e.Name)
	}
	return fmt.Sprintf("ERR CONFIG SET failed (possibly related to argument '%s') - %v", e.Name, e.Cause)
}

func (e *SetError) Unwrap() error { return e.Cause }

// change is one name and value of a CONFIG SET.
type change struct {
	asked    string
	value    string
	d        *Directive
	old, new any
}

// Set changes directives, given as name, value, name, value ...: all of them or, after an
// error, none. local says that the client is on this machine, which
// enable-protected-configs may require. The text of the error is the reply.
func (c *Config) Set(args []string, local bool) error {
	if len(args) == 0 || len(args)%2 != 0 {
		return errors.New("ERR wrong number of arguments for 'config|set' command")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	changes := make([]change, 0, len(args)/2)
	given := make(map[string]bool)
	for i := 0; i < len(args); i += 2 {
		d := c.lookup(args[i])
		if d == nil {
			return &SetError{Name: args[i]}
		}
		name := strings.ToLower(args[i])
		if d.Has(Immutable) && args[i+1] == d.kind.format(d.kind.load()) {
			continue // so that a client may set everything that CONFIG GET shows, unchanged
		}
		if err := c.maySet(d, given[name], local); err != nil {
			return &SetError{args[i], err}
		}
		given[name] = true
		changes = append(changes, change{asked: args[i], value: args[i+1], d: d})
	}
	var first, rest []change
	for _, ch := range changes {
		v, err := ch.d.parse([]string{ch.value})
		if err != nil {
			return &SetError{ch.asked, err}
		}
		ch.old, ch.new = ch.d.kind.load(), v
		if ch.d.setFirst() {
			first = append(first, ch)
		} else {
			rest = append(rest, ch)
		}
	}
	if name, err := c.checkGuards(slices.Concat(first, rest)); err != nil {
		return &SetError{name, err}
	}
	// Other clients read values without the lock. So a value is stored only after everything that
	// can fail has succeeded, unless it is needed to find that out.
	a := attempt{hooks: c.hooks}
	a.store(first)
	if err := a.notify(first, nil); err != nil {
		return err
	}
	a.store(rest)
	return a.notify(rest, a.stored)
}

// setFirst reports whether the directive is followed or read by a hook that the operating system
// can make fail: one that opens a port, reads certificates, begins the append-only file or sets the
// OOM score.
func (d *Directive) setFirst() bool {
	switch d.Name {
	case "port", "bind", "dir", "no-appendfsync-on-rewrite":
		return true
	}
	return slices.ContainsFunc([]string{"tls-", "metrics-", "append", "aof-", "rdb", "oom-score-"},
		func(prefix string) bool { return strings.HasPrefix(d.Name, prefix) })
}

// Settled calls fn while no Set is under way. Set stores its values one by one, and some before
// it knows whether it succeeds. So what cannot be undone must go by values read in fn.
func (c *Config) Settled(fn func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn()
}

// maySet returns why a directive cannot be set now, or nil. The same name twice is
// refused. As in Redis, one directive under two of its names is not: the last one wins.
func (c *Config) maySet(d *Directive, duplicate, local bool) error {
	switch allow := c.EnableProtectedConfigs.Get(); {
	case d.Has(Immutable):
		return errors.New("can't set immutable config")
	case d.Has(Protected) && (allow == ProtectNo || allow == ProtectLocal && !local):
		return errors.New("can't set protected config")
	case duplicate:
		return errors.New("duplicate parameter")
	}
	return nil
}

// attempt is what one Set has done so far.
type attempt struct {
	hooks  []hook
	stored []change
	undo   []func() // calls the hooks that have succeeded again, with old and new exchanged
}

func (a *attempt) store(changes []change) {
	for _, ch := range changes {
		ch.d.kind.store(ch.new)
	}
	a.stored = append(a.stored, changes...)
}

// notify passes named to the hooks that follow these directives, and all to the hooks that follow
// every directive. If one fails, notify takes the whole attempt back.
func (a *attempt) notify(named, all []change) error {
	for _, h := range a.hooks {
		changes := named
		if len(h.names) == 0 {
			changes = all
		}
		var list, back []Change
		blame := ""
		for _, ch := range changes {
			old, now := ch.d.kind.format(ch.old), ch.d.kind.format(ch.new)
			if (len(h.names) == 0 || h.names[ch.d.Name]) && (h.same || old != now) {
				list, back = append(list, Change{ch.d.Name, old, now}), append(back, Change{ch.d.Name, now, old})
				blame = cmp.Or(blame, ch.asked)
			}
		}
		if len(list) == 0 {
			continue
		}
		if err := h.fn(list); err != nil {
			a.takeBack()
			return &SetError{blame, err}
		}
		a.undo = append(a.undo, func() { h.fn(back) }) // an error cannot be handled then; the old value was accepted before
	}
	return nil
}

func (a *attempt) takeBack() {
	for _, ch := range slices.Backward(a.stored) {
		ch.d.kind.store(ch.old)
	}
	for _, undo := range slices.Backward(a.undo) {
		undo()
	}
}

package acl

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/rights"
)

// Rights are commands, keys, channels and databases that may be used together: a user's own
// rights, or those of one of its selectors.
type Rights struct {
	table *command.Table

	allCommands bool
	allowed     []uint64         // by command.Spec.ID
	firstArgs   map[int][]string // commands that are allowed only with these first arguments
	harmless    []int            // commands that only -@dangerous forbids, and that have harmless forms
	rules       []string         // rules about commands since the last @all, as ACL shows them
	keys        []keyPattern     // one of "*" to read and write: all keys
	channels    []string         // one of "*": all channels
	allDBs      bool
	dbs         []int    // if not allDBs: the allowed ones, sorted
	ofData      []uint64 // if not allDBs: the commands that use the present database
}

// keyPattern is a pattern of keys, with what may be done to those keys.
type keyPattern struct {
	text string
	use  keyUse
	head string // set if the pattern is this text and a star, as most are
}

func newPattern(text string, use keyUse) keyPattern {
	p := keyPattern{text: text, use: use}
	if head, ok := strings.CutSuffix(text, "*"); ok && !strings.ContainsAny(head, `*?[\`) {
		p.head = head
	}
	return p
}

func (p *keyPattern) match(key []byte) bool {
	if n := len(p.head); n > 0 {
		return len(key) >= n && string(key[:n]) == p.head
	}
	return glob.Match([]byte(p.text), key, false)
}

// all reports whether the pattern allows this use of every key.
func (p *keyPattern) all(use keyUse) bool { return p.use&use == use && p.text == "*" }

type keyUse uint8

const (
	read keyUse = 1 << iota
	write
)

// Error texts of redis-server about rules.
var (
	errRule     = errors.New("Syntax error")
	errCommand  = errors.New("Unknown command or category name in ACL")
	errFirstArg = errors.New("Allowing first-arg of a subcommand is not supported")
	errAllKeys  = errors.New("Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to start with an empty list of patterns")
	errDBs      = errors.New("The provided database ID is out of range")
	errAllChans = errors.New("Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try 'resetchannels' to start with an empty list of channels")
)

func newRights(t *command.Table, allChannels bool) *Rights {
	r := &Rights{table: t, allDBs: true}
	r.setAll(false)
	if allChannels {
		r.channels = []string{"*"}
	}
	return r
}

func (r *Rights) clone() *Rights {
	c := *r
	c.allowed, c.rules, c.keys, c.channels = slices.Clone(r.allowed), slices.Clone(r.rules), slices.Clone(r.keys), slices.Clone(r.channels)
	c.dbs = slices.Clone(r.dbs)
	c.harmless = slices.Clone(r.harmless)
	c.firstArgs = make(map[int][]string, len(r.firstArgs))
	for id, args := range r.firstArgs {
		c.firstArgs[id] = slices.Clone(args)
	}
	return &c
}

func (r *Rights) allKeys() bool {
	return len(r.keys) == 1 && r.keys[0].all(read|write)
}
func (r *Rights) allChannels() bool { return len(r.channels) == 1 && r.channels[0] == "*" }

// unlimited reports whether everything is allowed, so that nothing need be checked.
func (r *Rights) unlimited() bool {
	return r.allCommands && len(r.rules) == 0 && r.allKeys() && r.allChannels() && r.allDBs
}

// apply applies one rule about commands, keys, channels or databases.
func (r *Rights) apply(rule string) error {
	switch strings.ToLower(rule) {
	case "allcommands", "+@all":
		r.setAll(true)
	case "nocommands", "-@all":
		r.setAll(false)
	case "allkeys", "~*":
		r.keys = []keyPattern{newPattern("*", read|write)}
	case "resetkeys":
		r.keys = nil
	case "allchannels", "&*":
		r.channels = []string{"*"}
	case "resetchannels":
		r.channels = nil
	case "alldbs":
		r.allDBs, r.dbs = true, nil
	case "resetdbs":
		r.limitDBs(nil)
	case "":
		return errRule
	default:
		if spaced(rule) {
			return errRule
		}
		if name, list, ok := strings.Cut(rule, "="); ok && strings.EqualFold(name, "db") {
			return r.setDBs(list)
		}
		switch rule[0] {
		case '+', '-':
			return r.applyCommand(rule[0] == '+', strings.ToLower(rule[1:]))
		case '~':
			return r.addKeys(rule[1:], read|write)
		case '%':
			return r.applyKeyUse(rule[1:])
		case '&':
			return r.addChannels(rule[1:])
		}
		return errRule
	}
	return nil
}

func (r *Rights) setAll(on bool) {
	r.allCommands, r.rules, r.firstArgs = on, nil, map[int][]string{}
	r.harmless = nil
	r.allowed = make([]uint64, len(r.table.All())/64+1)
	if on {
		for i := range r.allowed {
			r.allowed[i] = ^uint64(0)
		}
	}
}

func (r *Rights) may(id int) bool { return r.allowed[id>>6]&(1<<(id&63)) != 0 }

// let allows or forbids a command with its subcommands.
func (r *Rights) let(s *command.Spec, on bool) {
	r.letOne(s, on)
	for _, sub := range s.Subs {
		r.letOne(sub, on)
	}
}

func (r *Rights) letOne(s *command.Spec, on bool) {
	if on {
		r.allowed[s.ID>>6] |= 1 << (s.ID & 63)
	} else {
		r.allowed[s.ID>>6] &^= 1 << (s.ID & 63)
	}
	delete(r.firstArgs, s.ID)
	r.harmless = slices.DeleteFunc(r.harmless, func(id int) bool { return id == s.ID })
}

// applyCommand applies what follows + or - in a rule: @category, command,
// command|subcommand or, only after +, command|first argument.
func (r *Rights) applyCommand(on bool, name string) error {
	if cat, ok := strings.CutPrefix(name, "@"); ok {
		if !slices.Contains(r.table.Categories(), cat) && !command.Known(name) {
			return errCommand
		}
		for _, s := range r.table.All() {
			if !slices.Contains(s.ACLCategories(), cat) {
				continue
			}
			spared := !on && cat == "dangerous" && s.Harmless != nil && r.grantsApartFromDangerous(s)
			r.letOne(s, on)
			if spared {
				r.harmless = append(r.harmless, s.ID)
			}
		}
		r.note(on, name)
		return nil
	}
	top, sub, parts := strings.Cut(name, "|")
	s := r.table.ByName(top)
	switch {
	case s == nil && command.Known(top), parts && command.Known(name): // nobody can call it here, but the rule is kept
	case s == nil || s.Parent != nil:
		return errCommand
	case parts && sub == "":
		return errRule
	case !parts:
		r.let(s, on)
	case !on && (len(s.Subs) == 0 || strings.Contains(sub, "|")):
		return errCommand
	case len(s.Subs) == 0 && strings.Contains(sub, "|"):
		return errCommand
	case len(s.Subs) == 0:
		if !r.may(s.ID) && !slices.Contains(r.firstArgs[s.ID], sub) {
			r.firstArgs[s.ID] = append(r.firstArgs[s.ID], sub)
		}
	default:
		if strings.Contains(sub, "|") {
			return errFirstArg
		}
		one := r.table.ByName(name)
		if one == nil {
			return errCommand
		}
		r.let(one, on)
	}
	r.note(on, name)
	return nil
}

// grantsApartFromDangerous reports whether the rules so far allow a command, if those about @dangerous are left out.
// The next such rule replaces them in the user's text, which must give the same rights when it is read again.
func (r *Rights) grantsApartFromDangerous(s *command.Spec) bool {
	granted := r.allCommands
	for _, rule := range r.rules {
		cat, isCategory := strings.CutPrefix(rule[1:], "@")
		if rule[1:] == s.Full || isCategory && cat != "dangerous" && slices.Contains(s.ACLCategories(), cat) {
			granted = rule[0] == '+'
		}
	}
	return granted
}

// setDBs replaces the allowed databases with those in list.
func (r *Rights) setDBs(list string) error {
	var dbs []int
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.ParseInt(word, 10, 32)
		switch {
		case errors.Is(err, strconv.ErrRange), err == nil && n < 0:
			return errDBs
		case err != nil:
			return errRule
		}
		dbs = append(dbs, int(n))
	}
	slices.Sort(dbs)
	r.limitDBs(slices.Compact(dbs))
	return nil
}

func (r *Rights) limitDBs(dbs []int) {
	r.allDBs, r.dbs = false, dbs
	if r.ofData != nil {
		return
	}
	r.ofData = make([]uint64, len(r.allowed))
	for _, s := range r.table.All() {
		if s.HasKeys() || slices.ContainsFunc(s.ACLCategories(), func(c string) bool { return c == "keyspace" || c == "read" || c == "write" }) {
			r.ofData[s.ID>>6] |= 1 << (s.ID & 63)
		}
	}
}

// note records a rule about commands, and drops earlier ones that it overrides.
func (r *Rights) note(on bool, name string) {
	r.rules = slices.DeleteFunc(r.rules, func(old string) bool {
		return old[1:] == name || strings.HasPrefix(old[1:], name+"|")
	})
	sign := "-"
	if on {
		sign = "+"
	}
	r.rules = append(r.rules, sign+name)
}

// applyKeyUse applies R~pattern, W~pattern or RW~pattern.
func (r *Rights) applyKeyUse(rule string) error {
	uses, pattern, _ := strings.Cut(rule, "~")
	var use keyUse
	for _, c := range strings.ToUpper(uses) {
		switch {
		case c == 'R' && use&read == 0:
			use |= read
		case c == 'W' && use&write == 0:
			use |= write
		default:
			return errRule
		}
	}
	if use == 0 {
		return errRule
	}
	return r.addKeys(pattern, use)
}

func (r *Rights) addKeys(pattern string, use keyUse) error {
	if r.allKeys() {
		return errAllKeys
	}
	for i := range r.keys {
		if r.keys[i].text == pattern {
			r.keys[i].use |= use
			return nil
		}
	}
	r.keys = append(r.keys, newPattern(pattern, use))
	return nil
}

func (r *Rights) addChannels(pattern string) error {
	if r.allChannels() {
		return errAllChans
	}
	if !slices.Contains(r.channels, pattern) {
		r.channels = append(r.channels, pattern)
	}
	return nil
}

// What a call can lack, in the order in which it is checked.
const (
	fine = iota
	noDatabase
	noCommand
	noKey
	noChannel
)

// check returns what a call lacks, and the position of the argument that causes this.
func (r *Rights) check(c *rights.Call) (lack, arg int) {
	s, argv := c.Spec, c.Argv
	if !r.allDBs {
		if arg, ok := r.mayEnter(c); !ok {
			return noDatabase, arg
		}
	}
	if !r.mayRun(s, argv) && !(slices.Contains(r.harmless, s.ID) && s.Harmless(argv)) {
		return noCommand, 0
	}
	if !r.allKeys() {
		if arg := r.lockedKey(s, argv); arg != 0 {
			return noKey, arg
		}
	}
	if s.Flags&command.PubSubFlag != 0 && !r.allChannels() {
		from, to, pattern := channelArgs(s, argv)
		for i := from; i < to; i++ {
			if !r.mayHear(string(argv[i]), pattern) {
				return noChannel, i
			}
		}
	}
	return fine, 0
}

func (r *Rights) mayRun(s *command.Spec, argv [][]byte) bool {
	if s.Flags&command.NoAuth != 0 || r.may(s.ID) {
		return true
	}
	return len(argv) > 1 && len(r.firstArgs) != 0 &&
		slices.ContainsFunc(r.firstArgs[s.ID], func(arg string) bool { return command.Word(argv[1], arg) })
}

// lockedKey returns the position of the first key that may not be used in this way, or 0.
func (r *Rights) lockedKey(s *command.Spec, argv [][]byte) (arg int) {
	if first, last, step, simple := s.KeyRange(len(argv)); simple {
		f := s.Keys[0].Flags
		if f&command.NotKey != 0 {
			return 0
		}
		f = command.PreciseFlags(s, argv, f)
		for i := first; i <= last && i < len(argv); i += step {
			if !r.mayUse(argv[i], f) {
				return i
			}
		}
		return 0
	}
	return r.lockedOf(s, argv)
}

// lockedOf is lockedKey for commands whose keys must be searched for.
func (r *Rights) lockedOf(s *command.Spec, argv [][]byte) (arg int) {
	s.EachKey(argv, func(i int, f command.KeyFlags) {
		if arg == 0 && f&command.NotKey == 0 && !r.mayUse(argv[i], command.PreciseFlags(s, argv, f)) {
			arg = i
		}
	})
	return arg
}

// mayEnter reports whether a call may use its databases. If not, arg is the position of the
// argument that names the forbidden database, or 0 if that is the present one.
func (r *Rights) mayEnter(c *rights.Call) (arg int, ok bool) {
	s, argv := c.Spec, c.Argv
	may := func(db int) bool { return db < c.DBs && slices.Contains(r.dbs, db) }
	// If an argument is not the number of a database, the command itself reports that.
	named := func(i int) (db int, ok bool) {
		if i >= len(argv) {
			return 0, false
		}
		n, ok := command.ParseInt(argv[i])
		return int(n), ok && n >= 0 && n < int64(c.DBs)
	}
	if s.Flags&command.AllDBs != 0 {
		for db := range c.DBs {
			if !may(db) {
				return 0, false
			}
		}
		return 0, true
	}
	var names []int
	if s.DBArgs != nil {
		names = s.DBArgs(argv)
	}
	for _, i := range names {
		if db, ok := named(i); ok && !may(db) {
			return i, false
		}
	}

	usesData := r.ofData[s.ID>>6]&(1<<(s.ID&63)) != 0 || (s.FindKeys != nil && len(argv) > 1)
	usesOnlyNamed := s.DBArgs != nil && !s.HasKeys()
	return 0, !usesData || usesOnlyNamed || may(c.DB)
}

func (r *Rights) mayUse(key []byte, f command.KeyFlags) bool {
	var need keyUse
	if f&command.Access != 0 {
		need |= read
	}
	if f&(command.Insert|command.Update|command.Delete) != 0 {
		need |= write
	}
	for i := range r.keys {
		if p := &r.keys[i]; p.use&need == need && p.match(key) {
			return true
		}
	}
	return false
}

// mayHear reports whether a channel may be used or, for a pattern, all channels that it
// matches.
func (r *Rights) mayHear(name string, pattern bool) bool {
	return slices.ContainsFunc(r.channels, func(p string) bool {
		return p == "*" || p == name || !pattern && glob.Match([]byte(p), []byte(name), false)
	})
}

// channelArgs returns the range of arguments that are channels for which a right is needed.
// Unsubscribing needs none.
func channelArgs(s *command.Spec, argv [][]byte) (from, to int, pattern bool) {
	switch s.Channels {
	case command.FirstIsChannel:
		return 1, 2, false
	case command.AllAreChannels:
		return 1, len(argv), false
	case command.AllArePatterns:
		return 1, len(argv), true
	}
	return 0, 0, false
}

// texts returns the rights as ACL shows them.
func (r *Rights) texts() (commands, keys, channels string) {
	commands = "-@all"
	if r.allCommands {
		commands = "+@all"
	}
	commands = strings.Join(append([]string{commands}, r.rules...), " ")
	var k, c []string
	for _, p := range r.keys {
		k = append(k, map[keyUse]string{read: "%R~", write: "%W~", read | write: "~"}[p.use]+p.text)
	}
	for _, p := range r.channels {
		c = append(c, "&"+p)
	}
	return commands, strings.Join(k, " "), strings.Join(c, " ")
}

// databases returns the databases as ACL GETUSER shows them.
func (r *Rights) databases() string {
	switch {
	case r.allDBs:
		return "alldbs"
	case len(r.dbs) == 0:
		return ""
	}
	text := "db="
	for i, db := range r.dbs {
		if i > 0 {
			text += ","
		}
		text += strconv.Itoa(db)
	}
	return text
}

// words returns the rules that lead from no rights to these.
func (r *Rights) words() []string {
	commands, keys, channels := r.texts()
	var out []string
	if keys != "" {
		out = append(out, keys)
	}
	if !r.allChannels() {
		out = append(out, "resetchannels")
	}
	if channels != "" {
		out = append(out, channels)
	}
	switch {
	case r.allDBs:
	case len(r.dbs) == 0:
		out = append(out, "resetdbs")
	default:
		out = append(out, r.databases())
	}
	return append(out, commands)
}

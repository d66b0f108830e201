package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Error texts of Redis that are used in several places.
var (
	errBadDirective = errors.New("Bad directive or wrong number of arguments")
	errArgCount     = errors.New("wrong number of arguments")
	errQuotes       = errors.New("Unbalanced quotes in configuration line")
)

// The deepest nesting of include. Redis recurses until its stack ends.
const maxIncludeDepth = 16

// Loader fills a Config at start: from the file, then standard input, then the options of
// the command line; later values win. The functions check what this package cannot; nil
// accepts everything.
type Loader struct {
	Rename func(from, to string) error // a rename-command line; to "" removes
	User   func(args []string) error   // a user line: name, rules...
	Module func(args []string) error   // a loadmodule line: path, arguments...
}

// LoadError is a line that cannot be applied or, if Line is 0, a configuration that makes
// no sense as a whole. Line counts from 1 in its file; the options of the command line
// follow the file's last line.
type LoadError struct {
	File   string // an included one; "" for that given at start
	Line   int
	Text   string // the line, without surrounding white space
	Reason error
	More   []*LoadError // the bad lines after this one
}

func (e *LoadError) Error() string {
	if e.Line == 0 {
		return fmt.Sprintf("config: %v", e.Reason)
	}
	text := fmt.Sprintf("config: %sline %d %q: %v", strings.TrimLeft(e.File+" ", " "), e.Line, e.Text, e.Reason)
	for _, next := range e.More {
		text += "\n" + next.Error()
	}
	return text
}

func (e *LoadError) Unwrap() error { return e.Reason }

// Block returns what Redis prints on standard error before it exits with 1. Tools look
// for the first words.
func (e *LoadError) Block(version string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n*** FATAL CONFIG FILE ERROR (Redis %s) ***\n", version)
	for _, bad := range e.All() {
		if bad.Line > 0 {
			of := ""
			if bad.File != "" {
				of = " of " + bad.File
			}
			fmt.Fprintf(&b, "Reading the configuration file, at line %d%s\n>>> '%s'\n", bad.Line, of, bad.Text)
		}
		fmt.Fprintln(&b, bad.Reason)
	}
	return b.String()
}

// All returns e and the bad lines after it.
func (e *LoadError) All() []*LoadError { return append([]*LoadError{e}, e.More...) }

// OpenError is a configuration file that cannot be read. Its text is the line that Redis
// logs.
type OpenError struct {
	Path string
	Err  error
}

func (e *OpenError) Error() string {
	return fmt.Sprintf("Fatal error, can't open config file '%s': %s", e.Path, Strerror(e.Err))
}

func (e *OpenError) Unwrap() error { return e.Err }

// CommandLine holds what a server's arguments say about its configuration.
type CommandLine struct {
	File    string // configuration file as given; "" = none
	Stdin   bool   // "-": read more from standard input
	Options string // "--name value" as lines of a file
}

// ParseCommandLine parses the arguments after the program's name. The first one is a file
// unless it begins with a dash; "-" as the first or the last one means standard input. An
// argument that begins with "--" starts an option, and may include its value ("--port
// 7000" as one argument). Right after an option's name, though, it is that option's
// value. --save alone means no save points.
func ParseCommandLine(args []string) CommandLine {
	var cl CommandLine
	if n := len(args); n > 0 && args[n-1] == "-" {
		cl.Stdin = true
		args = args[:n-1]
	}
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		cl.File = args[0]
		args = args[1:]
	} else if len(args) > 0 && args[0] == "-" {
		cl.Stdin = true
		args = args[1:]
	}
	var b strings.Builder
	for i := 0; i < len(args); i++ {
		name, isOption := strings.CutPrefix(args[i], "--")
		switch {
		case !isOption:
			b.WriteString(" " + Quote(args[i]))
			continue
		case b.Len() > 0:
			b.WriteByte('\n')
		}
		b.WriteString(name)
		last := i+1 == len(args)
		if words, ok := SplitArgs(name); ok && len(words) > 1 {
			continue
		}
		if strings.EqualFold(name, "save") && (last || strings.HasPrefix(args[i+1], "--")) {
			b.WriteString(` ""`)
		} else if !last {
			i++
			b.WriteString(" " + Quote(args[i]))
		}
	}
	cl.Options = strings.TrimPrefix(b.String(), " ")
	return cl
}

// Load applies a command line to c, which must be new, without running hooks. The error
// is a *LoadError, an *OpenError, or that of reading stdin.
func (l Loader) Load(c *Config, cl CommandLine, stdin io.Reader) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []byte
	if cl.File != "" {
		path, err := filepath.Abs(cl.File)
		if err != nil {
			return fmt.Errorf("config: %s: %w", cl.File, err)
		}
		if all, err = c.startup.readFile(path); err != nil {
			return &OpenError{path, err}
		}
		all = slices.Clip(cleanText(all))
		c.File = path
	}
	fileLines := bytes.Count(all, []byte("\n")) + 1
	if cl.Stdin {
		text, err := io.ReadAll(stdin)
		if err != nil {
			return fmt.Errorf("config: read standard input: %w", err)
		}
		all = append(append(all, '\n'), cleanText(text)...)
		c.startup.stdin = text
	}
	if cl.Options != "" {
		all = append(append(all, '\n'), cl.Options...)
	}
	r := reader{Loader: l, c: c, seen: make(map[*Directive]int), given: make(map[string]Startup), fileLines: fileLines}
	r.read("", all, 0)
	if err := r.err(); err != nil {
		return err
	}
	c.followDialect(r.seen)
	c.startup.commandLine = cl
	for name, s := range r.given {
		s.Value = c.byName[name].Value()
		r.given[name] = s
	}
	c.startup.noteRead(r.given, c.Users)
	if c.ClusterEnabled.Get() && c.ReplicaOf.Get().Host != "" {
		return &LoadError{Reason: errors.New("replicaof directive not allowed in cluster mode")}
	}
	if _, err := c.checkGuards(nil); err != nil {
		return &LoadError{Reason: err}
	}
	return nil
}

// reader is the state of one Load.
type reader struct {
	Loader
	c    *Config
	seen map[*Directive]int // how often each directive is given

	given       map[string]Startup // by directive; without the values until the end
	fileLines   int                // of the main file, after which standard input and the options follow
	fromProcess bool               // Startup.FromProcess for the present line

	bad     []*LoadError
	tooDeep bool // no more files are included: several includes in a circle would multiply
}

// note records a line that gives a directive.
func (r *reader) note(d *Directive, values ...string) {
	r.seen[d]++
	r.given[d.Name] = Startup{Lines: append(r.given[d.Name].Lines, JoinArgs(values...)), FromProcess: r.fromProcess}
}

// err returns the bad lines as one error, or nil.
func (r *reader) err() error {
	if len(r.bad) == 0 {
		return nil
	}

	first := r.bad[0]
	first.More = r.bad[1:]
	if unreadable, ok := errors.AsType[*OpenError](first.Reason); ok && len(first.More) == 0 {
		return unreadable
	}
	return first
}

// read applies the lines of a file, and collects the bad ones. file is as in LoadError.
func (r *reader) read(file string, text []byte, depth int) {
	n := 0
	for raw := range bytes.Lines(text) {
		n++
		line := string(bytes.Trim(raw, " \t\r\n"))
		if line == "" || line[0] == '#' {
			continue
		}
		args, ok := SplitArgs(line)
		if !ok {
			r.bad = append(r.bad, &LoadError{File: file, Line: n, Text: line, Reason: errQuotes})
			continue
		}
		if len(args) == 0 {
			continue
		}
		r.fromProcess = depth == 0 && n > r.fileLines
		if err := r.directive(args, depth); err != nil {
			r.bad = append(r.bad, &LoadError{File: file, Line: n, Text: line, Reason: err})
		}
	}
}

func (r *reader) directive(args []string, depth int) error {
	name, values := strings.ToLower(args[0]), args[1:]
	if d := r.c.byName[name]; d != nil {
		old := d.kind.load()
		if err := r.c.assign(d, values); err != nil {
			return err
		}
		if d.Name == "save" && r.seen[d] > 0 && len(r.c.Save.Get()) > 0 { // lines add up, save "" starts again
			r.c.Save.set(append(slices.Clip(old.([]SavePoint)), r.c.Save.Get()...))
		}
		r.note(d, values...)
		if depth > 0 {
			r.c.included[d] = true
		}
		return nil
	}
	accept := func(f func([]string) error) error {
		if f == nil {
			return nil
		}
		return f(values)
	}
	switch n := len(values); {
	case name == "include" && n == 1:
		return r.include(values[0], depth)
	case name == "from-env" && n == 2:
		return r.fromEnv(values[0], values[1], depth)
	case name == "rename-command" && n == 2:
		if r.Rename != nil {
			if err := r.Rename(values[0], values[1]); err != nil {
				return err
			}
		}
		r.c.Renames = append(r.c.Renames, Rename{values[0], values[1]})
		return nil
	case (name == "user" || name == "role") && n >= 1:
		if name == "role" {
			values = append([]string{RolePrefix + values[0]}, values[1:]...)
		}
		r.c.Users = append(r.c.Users, values)
		return accept(r.User)
	case name == "loadmodule" && n >= 1:
		r.c.Modules = append(r.c.Modules, values)
		if err := accept(r.Module); err != nil {
			return err
		}
		return r.moduleArguments(values[1:])
	case name == "sentinel":
		return errors.New("sentinel directive while not in sentinel mode")
	case (name == "list-max-ziplist-entries" || name == "list-max-ziplist-value" || name == "lua-replicate-commands") && n == 1:
		return nil // removed from Redis, but still in old files
	}
	return errBadDirective
}

// fromEnv sets a directive to the value of an environment variable, which keeps a secret out of
// files and the command line. An empty variable is an error, because it would switch a password off.
func (r *reader) fromEnv(name, variable string, depth int) error {
	if r.c.byName[strings.ToLower(name)] == nil {
		return errBadDirective
	}
	value := os.Getenv(variable)
	if value == "" {
		return fmt.Errorf("the environment variable %s is empty or not set", variable)
	}
	r.fromProcess = true
	return r.directive([]string{name, value}, depth+1) // for CONFIG REWRITE it is like an included line
}

// include reads a file, or the files that match a pattern, which may be none.
func (r *reader) include(pattern string, depth int) error {
	if r.tooDeep {
		return nil
	}
	if depth == maxIncludeDepth {
		r.tooDeep = true
		return errors.New("include is nested too deeply")
	}
	r.c.startup.usesFiles = true // a pattern may match a file later
	pattern = r.c.Path(pattern)
	paths := []string{pattern}
	if strings.ContainsAny(pattern, "*?[") {
		var err error
		if paths, err = filepath.Glob(pattern); err != nil {
			return err
		}
	}
	for _, path := range paths {
		text, err := r.c.startup.readFile(path)
		if err != nil {
			return &OpenError{path, err}
		}
		r.read(path, cleanText(text), depth+1)
	}
	return nil
}

// assign parses and stores a value. The caller holds c.mu.
func (c *Config) assign(d *Directive, args []string) error {
	v, err := d.parse(args)
	if err == nil {
		d.kind.store(v)
	}
	return err
}

// parse parses the words of a line. If a list is given as one word with spaces, as quotes
// make it, its words count.
func (d *Directive) parse(args []string) (any, error) {
	if !d.kind.words() {
		if len(args) != 1 {
			return nil, errArgCount
		}
		return d.kind.parse(args)
	}
	if len(args) == 1 && args[0] != "" {
		args = strings.Fields(args[0])
	}
	return d.kind.parse(args)
}

// Path returns the path of name relative to the configuration's working directory. The
// process itself does not change its directory, since several nodes may run in it.
func (c *Config) Path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(c.Dir.Get(), name)
}

// dirKind returns the kind of the directive dir: an absolute path that must exist.
func (c *Config) dirKind() kind {
	k := text(&c.Dir, ".").(*setting[string])
	k.read = one(func(s string) (string, error) {
		path := c.Path(s)
		info, err := os.Stat(path)
		if err == nil && !info.IsDir() {
			err = syscall.ENOTDIR
		}
		if err != nil {
			return "", errors.New(Strerror(err))
		}
		return path, nil
	})
	k.rewrite = func(name string, v string) []line { return []line{{name + " " + Quote(v), true}} }
	return k
}

// Strerror returns the cause of err in the spelling of C's strerror: the system's text
// with a capital letter.
func Strerror(err error) string {
	var errno syscall.Errno
	s := err.Error()
	if errors.As(err, &errno) {
		s = errno.Error()
	}
	if s != "" && 'a' <= s[0] && s[0] <= 'z' {
		s = string(s[0]-'a'+'A') + s[1:]
	}
	return s
}

package config

import (
	"bytes"
	"sync"
)

// Startup is what the files, the command line and the environment say about a directive, as the node last read or wrote them.
type Startup struct {
	Value string // the value that the node would start with
	Lines int    // how often the directive is given; 0 if Value is only the default
}

// startup remembers where the configuration came from.
type startup struct {
	commandLine CommandLine
	stdin       []byte

	mu       sync.Mutex // a leaf, so that hooks may call Config.Startup
	read     map[string]Startup
	assigned map[string]Startup // by the program, which does that again at its next start
}

// Startup returns the value that a directive would have after a restart.
func (c *Config) Startup(d *Directive) Startup {
	c.startup.mu.Lock()
	defer c.startup.mu.Unlock()
	if s, ok := c.startup.assigned[d.Name]; ok {
		s.Lines += c.startup.read[d.Name].Lines
		return s
	}
	if s, ok := c.startup.read[d.Name]; ok {
		return s
	}
	return Startup{Value: d.Default()}
}

func (s *startup) noteRead(lines map[*Directive]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.read = map[string]Startup{}
	for d, n := range lines {
		s.read[d.Name] = Startup{d.Value(), n}
	}
}

func (s *startup) noteAssigned(d *Directive) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.assigned == nil {
		s.assigned = map[string]Startup{}
	}
	s.assigned[d.Name] = Startup{d.Value(), 1}
}

// readBack loads a rewritten file as the next start will, because the command line may override what was written.
// If that fails, the operator has to edit the files before a restart anyway. The caller holds c.mu.
func (c *Config) readBack() {
	next, cl := New(), c.startup.commandLine
	cl.File = c.File
	err := Loader{}.Load(next, cl, bytes.NewReader(c.startup.stdin))
	if err != nil {
		return
	}
	c.startup.mu.Lock()
	c.startup.read = next.startup.read
	c.startup.mu.Unlock()
	if c.UsersWritten != nil && c.ACLFile.Get() == "" {
		c.UsersWritten(next.Users)
	}
}

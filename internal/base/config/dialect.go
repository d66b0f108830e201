package config

import (
	"errors"
	"path/filepath"
	"strings"

	"github.com/skeindb/skein/internal/base/compat"
)

// Dialect says whom a node follows where Redis and Valkey differ: in defaults, texts of
// errors, keyspace events.
type Dialect int

const (
	DialectRedis Dialect = iota
	DialectValkey
)

// Valkey reports whether the dialect is Valkey's.
func (c *Config) Valkey() bool { return c.Dialect.Get() == DialectValkey }

func validVersion(s string) error {
	if n := compat.VersionNumber(s); n == 0 || n > compat.VersionNumber(compat.RedisVersion) {
		return errors.New("argument must be a version such as 7.2.4, and not later than " + compat.RedisVersion)
	}
	return nil
}

// primaryWord is what the dialect calls a primary.
func (c *Config) primaryWord() string { return compat.PrimaryWord(c.Valkey()) }

// CalledAs makes Valkey's dialect the default if the program stands in for valkey-server.
// Call it before Load. As it is a default, CONFIG REWRITE leaves no line that Valkey would
// refuse.
func (c *Config) CalledAs(program string) {
	if strings.HasPrefix(filepath.Base(program), "valkey-") {
		c.setDefault("dialect", "valkey", true)
	}
}

// followDialect gives the dialect's defaults to the directives that were not given.
func (c *Config) followDialect(given map[*Directive]int) {
	if c.Valkey() {
		for _, d := range compat.ValkeyDefaults {
			c.setDefault(d.Directive, d.Value, given[c.byName[d.Directive]] == 0)
		}
	}
}

// setDefault replaces a directive's default and, if use is set, its value.
func (c *Config) setDefault(name, value string, use bool) {
	d := c.byName[name]
	v, err := d.parse([]string{value})
	if err != nil {
		panic("config: default of " + name + ": " + err.Error())
	}
	if d.kind.setDefault(v); use {
		d.kind.reset()
	}
}

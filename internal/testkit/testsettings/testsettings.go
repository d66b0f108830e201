// Package testsettings lets a test's seed choose the settings of its servers. list.go has the directives that must
// not change any data, such as thresholds, compression, lazy freeing and the ways to sync. Whatever values a node has
// for them, and whenever they change, clients must read what they wrote. sizes.go draws data that meets those thresholds.
package testsettings

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// Directive is a directive with the values that tests give it.
type Directive struct {
	Name   string
	Values []string
	Traits Trait
}

// Trait is a set of reasons for which some tests cannot draw a directive.
type Trait uint8

const (
	// StartupOnly means that CONFIG SET refuses the directive.
	StartupOnly Trait = 1 << iota
	// NotInRedis means that Redis 8.8 without modules lacks the directive, or refuses some of its values.
	NotInRedis
	// Recorded means that the directive leaves the elements alone, but shows in the value: in the bytes of a
	// HyperLogLog, in TS.INFO, or in how much XTRIM ~ removes. Copies that were made under different values can differ in that.
	Recorded
	// Durability means that the directive decides what a power failure may lose.
	Durability
	// AddsRoom means that the directive lets a node take far more data than its memory limit.
	AddsRoom
)

// Setting is a directive with one value.
type Setting struct{ Name, Value string }

// Set is a list of settings, with each directive at most once.
type Set []Setting

// Draw returns a value for each directive that has none of the given traits.
func Draw(r *rand.Rand, without Trait) Set {
	var s Set
	for _, d := range All() {
		if d.Traits&without == 0 {
			s = append(s, Setting{d.Name, d.Values[r.IntN(len(d.Values))]})
		}
	}
	return s
}

// DrawChange returns new values for about a quarter of the directives that CONFIG SET accepts, and at least for one.
func DrawChange(r *rand.Rand, without Trait) Set {
	s := Draw(r, without|StartupOnly)
	kept := s[r.IntN(len(s))]
	return slices.DeleteFunc(s, func(x Setting) bool { return x != kept && r.IntN(4) != 0 })
}

// Without returns s without the named directives.
func (s Set) Without(names ...string) Set {
	return slices.DeleteFunc(slices.Clone(s), func(x Setting) bool { return slices.Contains(names, x.Name) })
}

// With returns s after a change.
func (s Set) With(change Set) Set {
	s = slices.Clone(s)
	for _, c := range change {
		i := slices.IndexFunc(s, func(x Setting) bool { return x.Name == c.Name })
		if i < 0 {
			s = append(s, c)
		} else {
			s[i] = c
		}
	}
	return s
}

// Pairs returns names and values in turn, as CONFIG SET takes them.
func (s Set) Pairs() []string { return s.words("") }

// Args returns the settings as arguments of a server's command line.
func (s Set) Args() []string { return s.words("--") }

// String returns the settings in a form that can be pasted into a server's command line.
func (s Set) String() string { return strings.Join(s.Args(), " ") }

func (s Set) words(prefix string) []string {
	var words []string
	for _, x := range s {
		words = append(words, prefix+x.Name, x.Value)
	}
	return words
}

package transfer

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/libcopy"
)

// registration finds the functions that a library registers in the usual way. Only loading it shows any others.
var registration = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^(?:redis|server)\.register_function[\s({]+(?:function_name\s*=\s*)?['"](\w+)['"]\s*,`)
})

func functionsOf(source string) (names []string) {
	for _, match := range registration().FindAllStringSubmatch(source, -1) {
		names = append(names, strings.ToLower(match[1]))
	}
	return names
}

func (p *Plan) planFunctions() error {
	differs, copies := map[string]bool{}, map[string]int{} // by library
	holders := map[string]string{}                         // the libraries that stay, by function
	for i := 0; i < len(p.t.Primaries) && len(p.from.Functions) > 0 && !p.o.FlushAll; i++ {
		present, err := libcopy.List(p.t.at(p.t.Primaries[i].Addr))
		if client.Refused(err) {
			note(&p.Warnings, "the target's function libraries cannot be compared: %v", err)
			break
		} else if err != nil {
			return err
		}
		for name, source := range present {
			wanted, ok := p.from.Functions[name]
			if differs[name] = differs[name] || source != wanted; source == wanted {
				copies[name]++
			} else if !ok || !p.o.Replaces(name) {
				for _, function := range functionsOf(source) {
					holders[function] = name
				}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.from.Functions)) {
		source := p.from.Functions[name]
		taken := slices.DeleteFunc(functionsOf(source), func(function string) bool { return holders[function] == "" })
		switch {
		case differs[name] && !p.o.Replaces(name):
			note(&p.Conflicts, "the target has its own function library %q, which is kept", name)
			continue
		case len(taken) > 0:
			note(&p.Conflicts, "the function library %q is left out, because the target's library %q also has a function %q", name, holders[taken[0]], taken[0])
			continue
		case differs[name]:
			note(&p.Steps, "The target's function library %q differs, and is OVERWRITTEN", name)
		case copies[name] < len(p.t.Primaries):
			note(&p.Steps, "The function library %q is loaded", name)
		}
		if copies[name] < len(p.t.Primaries) {
			p.libraries = append(p.libraries, library{name, copies[name] > 0 || p.o.Replaces(name)})
		}
		p.shared = append(p.shared, name)
	}
	return nil
}

// library is a function library that is to be loaded.
type library struct {
	name    string
	replace bool
}

// Loads reports whether Define loads a library.
func (p *Plan) Loads(name string) bool {
	return slices.ContainsFunc(p.libraries, func(l library) bool { return l.name == name })
}

// loadFunctions loads the libraries on each primary. They can still be deleted there, until Finish gives them to the cluster.
func (p *Plan) loadFunctions() error {
	for _, l := range p.libraries {
		for i, n := range p.t.Primaries { // cluster-acl-sync may bring it to the later ones first
			if err := libcopy.Load(p.t.at(n.Addr), p.from.Functions[l.name], l.replace || i > 0); err != nil {
				return fmt.Errorf("function library %s: %w", l.name, err)
			}
		}
	}
	return nil
}

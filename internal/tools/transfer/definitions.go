package transfer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/indexcopy"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Definition is an entry of a cluster's catalog that is not in its data, such as a user or a setting.
// A new kind needs no code in the tools.
type Definition struct {
	Kind, Name, Text string
	Secret           bool // it gives access, as a user does, so it is copied only with --users
}

// WithoutSecrets removes the secret definitions.
func WithoutSecrets(all []Definition) []Definition {
	return slices.DeleteFunc(all, func(d Definition) bool { return d.Secret })
}

// Export returns the definitions of a cluster. A server without a catalog has none.
func Export(ask indexcopy.Ask) (all []Definition, err error) {
	v, err := ask("CLUSTER", "DEFINITIONS", "EXPORT")
	if lacksCatalog(err) {
		return nil, nil
	}
	for _, e := range v.Elems {
		if len(e.Elems) >= 3 {
			all = append(all, Definition{e.Elems[0].Text(), e.Elems[1].Text(), e.Elems[2].Text(), len(e.Elems) > 3})
		}
	}
	if err != nil || len(PoliciesOf(all)) > 0 {
		return all, err
	}
	v, err = ask("INFO", "memory") // a database is protected all the same if the configuration file says so
	if own := Protections(client.Fields(v.Text())); len(own) > 0 {
		all = slices.DeleteFunc(all, func(d Definition) bool { return d.sets(databasePolicies) })
		all = append(all, Definition{Kind: settingKind, Name: databasePolicies, Text: own.String()})
	}
	return all, err
}

func lacksCatalog(err error) bool {
	return client.Is(err, client.UnknownCommand, client.UnknownSubcommand, client.ClusterDisabled)
}

const definitionLine = "definition %q %q %q %t\n"

// FormatDefinitions returns the lines that a backup stores.
func FormatDefinitions(all []Definition) string {
	var lines []string
	for _, d := range all {
		lines = append(lines, fmt.Sprintf(definitionLine, d.Kind, d.Name, d.Text, d.Secret))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// ParseDefinitions picks the lines of FormatDefinitions out of a text.
func ParseDefinitions(text string) (all []Definition) {
	for line := range strings.Lines(text) {
		var d Definition
		if n, _ := fmt.Sscanf(line, definitionLine, &d.Kind, &d.Name, &d.Text, &d.Secret); n >= 3 {
			if n == 3 { // the first form of the line, in which only users were secret
				d.Secret = d.Kind == "user"
			}
			all = append(all, d)
		}
	}
	return all
}

func (p *Plan) planDefinitions() error {
	for _, d := range p.from.Definitions {
		if d.sets(databasePolicies) {
			continue // see planPolicies
		}
		if d.Secret && p.o.Users == SkipUsers {
			note(&p.Steps, "The %s %q is left out; --users would copy it", d.Kind, d.Name)
			continue
		}
		switch v, err := p.t.askFirst("CLUSTER", "DEFINITIONS", "COMPARE", d.Kind, d.Name, d.Text); {
		case lacksCatalog(err):
			note(&p.Warnings, "the %s %q is left out, because the target keeps no cluster-wide definitions", d.Kind, d.Name)
		case client.Refused(err):
			note(&p.Warnings, "the %s %q is left out: %v", d.Kind, d.Name, err)
		case err != nil:
			return err
		case v.Text() == "absent" && p.o.InUse && !d.Secret:
			note(&p.Warnings, "the target has keys, so the %s %q is left out; the source had %q", d.Kind, d.Name, d.Text)
		case v.Text() == "absent" && (d.sets(defaultPolicyName) || switchesCompressionOn(d)):
			note(&p.Steps, "The %s %q is added before the data", d.Kind, d.Name)
			p.early = append(p.early, d)
		case v.Text() == "absent":
			note(&p.Steps, "The %s %q is added after the data", d.Kind, d.Name)
			p.definitions = append(p.definitions, d)
		case d.Secret && p.o.Users == OverwriteUsers:
			if d.Name != p.t.Login.User { // that would end our access
				p.definitions = append(p.definitions, d)
			}
		case v.Text() != "same":
			note(&p.Warnings, "the target has its own %s %q, which differs and is kept", d.Kind, d.Name)
		}
	}
	return nil
}

// Finish adds the function libraries and the definitions to the target's catalog. It comes after the keys,
// because a setting may restrict writes. The data is complete, so what the target refuses only gives a warning.
func (p *Plan) Finish(out *terminal.Progress) error {
	var all []Definition
	for i := 0; i < len(p.shared) && p.t.Cluster; i++ {
		all = append(all, Definition{Kind: "function", Name: p.shared[i], Text: p.from.Functions[p.shared[i]]})
	}
	for _, d := range append(all, p.definitions...) {
		switch _, err := p.t.askFirst("CLUSTER", "DEFINITIONS", "SET", d.Kind, d.Name, d.Text); {
		case lacksCatalog(err):
		case client.Refused(err):
			out.Linef("Warning: the %s %q was not made cluster-wide: %v.", d.Kind, d.Name, err)
		case err != nil:
			return err
		}
	}
	return nil
}

package importer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// belonging is a kind of thing that a server has besides its data, and that an import does not copy.
type belonging struct {
	kind    string // of transfer.Definition
	command []string
	parse   func(resp.Reply) map[string]string // texts by name
	// describe returns what the operator is told if the target has another text, or "".
	describe func(name, origin, target string) string
	advice   string
}

// reportLeftBehind names the origin's users and settings that the target lacks. It leaves out those
// among the definitions, for which the plan has a line.
func (r *round) reportLeftBehind(ctx context.Context, to *transfer.Target, planned []transfer.Definition) error {
	if r.from.isTarget {
		return nil
	}
	known := config.New()
	for _, b := range []belonging{
		{"user", []string{"ACL", "LIST"}, parseUsers, describeUser, "Create those that your clients need with ACL SETUSER."},
		{"setting", []string{"CONFIG", "GET", "*"}, resp.Reply.Fields, describeSetting(known), "Set those that you need at the target."},
	} {
		left, err := r.leftBehind(ctx, to, b)
		for _, d := range planned {
			if d.Kind == b.kind {
				delete(left, d.Name)
			}
		}
		switch {
		case client.Refused(err):
			r.t.say("Cannot check which %ss are left behind: %v", b.kind, err)
		case err != nil:
			return err
		case len(left) > 0:
			r.t.say("These %ss are not copied: %s. %s", b.kind, strings.Join(slices.Sorted(maps.Values(left)), ", "), b.advice)
		}
	}
	return nil
}

// leftBehind compares each primary of the origin with one of the target, and returns descriptions by name.
func (r *round) leftBehind(ctx context.Context, to *transfer.Target, b belonging) (map[string]string, error) {
	v, err := to.Ask(to.Primaries[0].Addr, b.command...)
	if err != nil {
		return nil, err
	}
	target, left := b.parse(v), map[string]string{}

	for _, s := range r.from.shards {
		l, err := r.from.open(ctx, s.addr)
		if err != nil {
			return nil, err
		}
		v, err := l.one(b.command...)
		l.Close()
		if err != nil {
			return nil, err
		}
		for name, text := range b.parse(v) {
			if description := b.describe(name, text, target[name]); text != target[name] && description != "" {
				left[name] = description
			}
		}
	}
	return left, nil
}

// parseUsers returns the rules in a reply to ACL LIST, without the words that only some versions print.
func parseUsers(v resp.Reply) map[string]string {
	varying := []string{"sanitize-payload", "skip-sanitize-payload", "resetchannels", "&*", "alldbs"}
	users := map[string]string{}
	for _, line := range v.Elems {
		if words := strings.Fields(line.Text()); len(words) > 2 {
			rules := slices.DeleteFunc(words[2:], func(word string) bool { return slices.Contains(varying, word) })
			slices.Sort(rules)
			users[words[1]] = strings.Join(rules, " ")
		}
	}
	return users
}

func describeUser(name, _, target string) string {
	if target != "" {
		return fmt.Sprintf("%q (which has other passwords or rights at the target)", name)
	}
	return fmt.Sprintf("%q", name)
}

// describeSetting describes the directives that are not at their default, apart from secrets and those of one node.
func describeSetting(known *config.Config) func(name, origin, target string) string {
	return func(name, origin, _ string) string {
		d := known.Directive(name)
		switch {
		case d == nil, d.Name != name, origin == d.Default(): // another name is an alias
			return ""
		case d.Has(config.NoEffect), d.Has(config.Sensitive), !d.Shared() && !d.Has(config.Uniform):
			return ""
		}
		return fmt.Sprintf("%s %q", name, origin)
	}
}

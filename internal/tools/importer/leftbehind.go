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
	// describe returns what the operator is told of one that the target lacks, or has with another text.
	describe func(name, origin string, atTarget bool) string
	advice   string
}

// reportLeftBehind names the origin's users and settings that the target lacks. It leaves out those
// among the definitions, for which the plan has a line.
func (r *round) reportLeftBehind(ctx context.Context, to *transfer.Target, planned []transfer.Definition) error {
	if r.from.isTarget {
		return nil
	}
	for _, b := range []belonging{
		{"user", []string{"ACL", "LIST"}, parseUsers, describeUser, "Create those that your clients need with ACL SETUSER."},
		{"setting", []string{"CONFIG", "GET", "*"}, parseSettings, describeSetting, "Set those that you need at the target."},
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
			if theirs, ok := target[name]; !ok || theirs != text {
				left[name] = b.describe(name, text, ok)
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
			if words[0] == "role" {
				words[1] = config.RolePrefix + words[1]
			}
			users[words[1]] = strings.Join(rules, " ")
		}
	}
	return users
}

func describeUser(name, _ string, atTarget bool) string {
	if atTarget {
		return fmt.Sprintf("%q (which has other passwords or rights at the target)", name)
	}
	return fmt.Sprintf("%q", name)
}

// theirDefaults has the defaults of Redis and Valkey that differ from Skein's. Nobody has chosen them, so they are not missed.
var theirDefaults = map[string]string{
	"activedefrag": "no", "active-defrag-ignore-bytes": "104857600", "repl-backlog-size": "1048576", "repl-diskless-sync-delay": "5",
	"lazyfree-lazy-eviction": "yes", "lazyfree-lazy-expire": "yes", "lazyfree-lazy-server-del": "yes", "lazyfree-lazy-user-del": "yes",
	"lazyfree-lazy-user-flush": "yes", "replica-lazy-flush": "yes",
}

// parseSettings returns the directives in a reply to CONFIG GET that are not at a default, under their present names.
// It leaves out secrets, directives of one node, and those that Skein does not act on.
func parseSettings(v resp.Reply) map[string]string {
	known, settings := config.New(), map[string]string{}
	for name, value := range v.Fields() {
		d := known.Directive(name)
		if d == nil || d.Has(config.NoEffect) || d.Has(config.Sensitive) || (!d.Shared() && !d.Has(config.Uniform)) {
			continue
		}
		if theirs, ok := theirDefaults[d.Name]; value != d.Default() && !(ok && value == theirs) {
			settings[d.Name] = value
		}
	}
	return settings
}

func describeSetting(name, origin string, _ bool) string { return fmt.Sprintf("%s %q", name, origin) }

package transfer

import (
	"fmt"
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Eviction policies are set before the data, because they decide which keys make room for it.

const (
	settingKind       = "setting"
	databasePolicies  = "database-maxmemory-policy"
	defaultPolicyName = "maxmemory-policy"
)

func (d Definition) sets(directive string) bool { return d.Kind == settingKind && d.Name == directive }

// PoliciesOf returns the policies that definitions give to single databases.
func PoliciesOf(all []Definition) config.DatabasePolicies {
	for _, d := range all {
		if policies, err := config.ParseDatabasePolicies(d.Text); d.sets(databasePolicies) && err == nil {
			return policies
		}
	}
	return config.DatabasePolicies{}
}

// Protections returns those policies in a reply to INFO that protect a single database from eviction.
func Protections(info map[string]string) config.DatabasePolicies {
	own := health.NodeOf("", info).OwnPolicies()
	maps.DeleteFunc(own, func(_ int, policy config.EvictionPolicy) bool { return policy != config.NoEviction })
	return own
}

// protects reports whether the source protects a database from eviction.
func (p *Plan) protects(db int) bool {
	policy, own := p.from.Policies[db]
	return own && policy == config.NoEviction
}

// planPolicies adds the source's policies to those of the target. It changes none that applies to keys which stay.
func (p *Plan) planPolicies() error {
	if len(p.from.Policies) == 0 || p.o.KeepPolicies {
		return nil
	}
	v, err := p.t.askFirst("CONFIG", "GET", databasePolicies)
	if err != nil && !client.Refused(err) {
		return err
	}
	all, differ := p.t.Primaries[0].node().OwnPolicies(), false
	for _, n := range p.t.Primaries {
		differ = differ || !maps.Equal(all, n.node().OwnPolicies())
	}
	for _, db := range slices.Sorted(maps.Keys(p.from.Policies)) {
		const leftOut = "database %d does not get the eviction policy %s, because %s"
		wanted := p.from.Policies[db]
		switch present, own := all[db]; {
		case own && present == wanted && !differ:
		case len(v.Elems) == 0:
			note(&p.Warnings, leftOut, db, wanted, "the target does not show "+databasePolicies)
		case differ:
			note(&p.Warnings, leftOut, db, wanted, "the target's primaries differ in "+databasePolicies)
		case own:
			note(&p.Warnings, leftOut, db, wanted, "the target has chosen "+present.String())
		case !p.o.Flush && p.t.Keys()[db] > 0, p.o.InUse && wanted != config.NoEviction:
			note(&p.Warnings, leftOut, db, wanted, "the target has keys")
		default:
			all[db] = wanted
			p.policies = all
			note(&p.Steps, "Database %d gets the eviction policy %s", db, wanted)
		}
	}
	if p.policies != nil {
		p.early = slices.Insert(p.early, 0, Definition{Kind: settingKind, Name: databasePolicies, Text: all.String()})
	}
	return nil
}

// policy returns the policy that a database will have at a node.
func (p *Plan) policy(n *health.Node, db int) config.EvictionPolicy {
	if planned, ok := p.policies[db]; ok {
		return planned
	}
	if _, own := n.OwnPolicies()[db]; !own {
		for _, d := range p.early {
			if planned, err := config.ParseEvictionPolicy(d.Text); d.sets(defaultPolicyName) && err == nil {
				return planned
			}
		}
	}
	return n.Policy(db)
}

// Policy returns the eviction policy that a database has at a primary while the keys are written.
func (p *Plan) Policy(at Primary, db int) config.EvictionPolicy { return p.policy(at.node(), db) }

// SetPolicies gives the target its eviction policies, and compression. It comes before any key is deleted or written. A refusal
// is an error only if the check for room has relied on them.
func (p *Plan) SetPolicies(out *terminal.Progress) error {
	for _, d := range p.early {
		err := p.t.setEverywhere(d)
		if client.Refused(err) && !(p.tight && p.changesPolicy()) && !(p.needsCompression && switchesCompressionOn(d)) {
			out.Linef("Warning: %s was not set to %q: %v.", d.Name, d.Text, err)
		} else if err != nil {
			return fmt.Errorf("%s cannot be set to %q: %w", d.Name, d.Text, err)
		}
	}
	return nil
}

// changesPolicy reports whether the plan gives a database another policy than it has in effect.
func (p *Plan) changesPolicy() bool {
	dbs := slices.AppendSeq(slices.Collect(maps.Keys(p.from.Databases)), maps.Keys(p.t.Keys()))
	return slices.ContainsFunc(p.t.Primaries, func(primary Primary) bool {
		n := primary.node()
		return slices.ContainsFunc(dbs, func(db int) bool { return p.policy(n, db) != n.Policy(db) })
	})
}

// setEverywhere makes a setting cluster-wide, and sets it on each node that this has not reached.
func (t *Target) setEverywhere(d Definition) error {
	_, err := t.askFirst("CLUSTER", "DEFINITIONS", "SET", d.Kind, d.Name, d.Text)
	if err != nil && !client.Refused(err) {
		return err
	}
	for _, addr := range t.Nodes {
		v, err := t.Ask(addr, "CONFIG", "GET", d.Name)
		if err == nil && v.Fields()[d.Name] != d.Text {
			_, err = t.Ask(addr, "CONFIG", "SET", d.Name, d.Text)
		}
		if err != nil && t.isPrimary(addr) { // a replica evicts nothing, and may be down
			return err
		}
	}
	return nil
}

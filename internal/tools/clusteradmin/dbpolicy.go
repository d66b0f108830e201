package clusteradmin

import (
	"fmt"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/tools/health"
)

const policyDirective = "database-maxmemory-policy"

// confirmWithPolicy ends the plan of unshard with the eviction policy of the database in a slot, asks for
// confirmation, and sets the policy unless it is "". planned says that the plan has other steps.
func (t *tool) confirmWithPolicy(p *health.Picture, db, slot int, policy string, planned bool) error {
	if policy == "" {
		if owner := p.Owner(slot); owner != nil && p.EvictionRisk(owner, db) != "" {
			fmt.Fprintf(t.out, "Warning: %s. To protect it, run this command with --maxmemory-policy noeviction.\n", p.EvictionRisk(owner, db))
		}
		if !planned {
			return nil
		}
		return t.confirm()
	}
	all, err := t.otherPolicies(p, db)
	if err == nil {
		all[db], err = config.ParseEvictionPolicy(policy)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(t.out, "Set %s to %q on all nodes\n", policyDirective, all)
	if err := t.confirm(); err != nil {
		return err
	}
	if _, err := t.do(p.Nodes[0].Addr, "CLUSTER", "DEFINITIONS", "SET", "setting", policyDirective, all.String()); err != nil {
		return err
	}
	return t.await("all nodes to take the policy", func() string {
		for _, n := range p.Nodes {
			if v, err := t.do(n.Addr, "CONFIG", "GET", policyDirective); err != nil {
				return err.Error()
			} else if has := v.Field(policyDirective).Text(); has != all.String() {
				return fmt.Sprintf("%s has %s %q", n.Addr, policyDirective, has)
			}
		}
		return ""
	})
}

// otherPolicies returns the policies that any node has for other databases than db, so that none is lost
// when all nodes get the same list.
func (t *tool) otherPolicies(p *health.Picture, db int) (config.DatabasePolicies, error) {
	all := config.DatabasePolicies{}
	for _, n := range p.Nodes {
		if v, err := t.do(n.Addr, "CONFIG", "GET", policyDirective); err != nil {
			return nil, err
		} else if len(v.Elems) == 0 {
			return nil, fmt.Errorf("%s does not support %s. Upgrade it first", n.Addr, policyDirective)
		}
		for other, policy := range n.OwnPolicies() {
			if seen, ok := all[other]; ok && seen != policy && other != db {
				return nil, fmt.Errorf("database %d has the policy %s on %s, and %s on another node. Make %s the same on all nodes first", other, policy, n.Addr, seen, policyDirective)
			}
			all[other] = policy
		}
	}
	return all, nil
}

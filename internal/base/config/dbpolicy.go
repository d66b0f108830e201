package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// DatabasePolicies is the value of database-maxmemory-policy: the databases that do not follow maxmemory-policy.
type DatabasePolicies map[int]EvictionPolicy

// String returns the pairs in ascending order, as in "1 noeviction 2 volatile-ttl".
func (p DatabasePolicies) String() string {
	var pairs []string
	for _, db := range slices.Sorted(maps.Keys(p)) {
		pairs = append(pairs, fmt.Sprintf("%d %s", db, p[db]))
	}
	return strings.Join(pairs, " ")
}

// ParseDatabasePolicies is the inverse of DatabasePolicies.String.
func ParseDatabasePolicies(text string) (DatabasePolicies, error) {
	p := DatabasePolicies{}
	for pair := range slices.Chunk(strings.Fields(text), 2) {
		db, ok := parseInt(pair[0])
		if !ok || db < 0 || db > maxInt || len(pair) != 2 {
			return nil, errors.New(`argument must be pairs of a database number and a policy, such as "1 noeviction"`)
		}
		if _, twice := p[int(db)]; twice {
			return nil, fmt.Errorf("database %d is named twice", db)
		}
		policy, err := ParseEvictionPolicy(pair[1])
		if err != nil {
			return nil, err
		}
		p[int(db)] = policy
	}
	return p, nil
}

// ParseEvictionPolicy returns the policy with a name.
func ParseEvictionPolicy(name string) (EvictionPolicy, error) {
	i := slices.Index(evictionPolicies, strings.ToLower(name))
	if i < 0 {
		return NoEviction, wantOneOf(evictionPolicies)
	}
	return EvictionPolicy(i), nil
}

// PolicyOf returns the eviction policy of a database.
func (c *Config) PolicyOf(db int) EvictionPolicy {
	if p, own := c.DatabaseMaxMemoryPolicy.Get()[db]; own {
		return p
	}
	return c.MaxMemoryPolicy.Get()
}

// EvictsAllKeys reports whether some database has an allkeys policy.
func (c *Config) EvictsAllKeys() bool {
	all := append(slices.Collect(maps.Values(c.DatabaseMaxMemoryPolicy.Get())), c.MaxMemoryPolicy.Get())
	return slices.ContainsFunc(all, func(p EvictionPolicy) bool { return p != NoEviction && !p.Volatile() })
}

func databasePolicies(v *Value[DatabasePolicies]) kind {
	return &setting[DatabasePolicies]{cell: v, accepts: "pairs of a database number and a policy", many: true,
		read: func(args []string) (DatabasePolicies, error) { return ParseDatabasePolicies(strings.Join(args, " ")) },
		show: DatabasePolicies.String,
		rewrite: func(name string, p DatabasePolicies) []line {
			if len(p) == 0 {
				return []line{{name + ` ""`, false}}
			}
			return []line{{name + " " + p.String(), true}}
		},
	}
}

// MaxDatabases returns how many databases a node that starts with this configuration can have. A cluster
// node adds them on demand, up to 16 at least.
func (c *Config) MaxDatabases() int {
	if c.ClusterEnabled.Get() {
		return int(max(c.Databases.Get(), c.ClusterDatabases.Get(), 16))
	}
	return int(c.Databases.Get())
}

// namesMissingDatabase reports whether database-maxmemory-policy has a database that cannot exist.
func (s settings) namesMissingDatabase() bool {
	p, _ := ParseDatabasePolicies(s.get("database-maxmemory-policy"))
	return len(p) > 0 && slices.Max(slices.Collect(maps.Keys(p))) >= s.databases
}

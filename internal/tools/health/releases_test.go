package health

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/compat"
)

func TestNodeThatIsTooOldIsNamed(t *testing.T) {
	last := compat.OldestPeer
	patched := last[:strings.LastIndex(last, ".")] + ".7"
	for _, tt := range []struct {
		node, others string // their skein_version
		named        bool
		level        string
	}{
		{"0.9.0", "99.0.0", true, Warning},
		{"0.9.0-rc.1", "99.0.0-rc.1", true, Warning},
		{"0.9.0", "0.9.0", true, OK},
		{"0.9.0", patched, true, OK}, // a step of an upgrade release by release
		{last, "99.0.0", false, OK},
		{"", "99.0.0", false, OK}, // Redis
	} {
		at, asked := sources(table()), map[string]bool{}
		for addr, s := range at {
			asked[addr], s.info["skein_version"] = true, tt.others
		}
		at[replicaB].info["skein_version"] = tt.node
		p := &Picture{}
		p.build(at, asked)
		p.judge("")

		named := strings.Contains(fmt.Sprint(p.Findings), replicaB+" runs Skein "+tt.node)
		if named != tt.named || p.Level != tt.level {
			t.Errorf("%+v: level %s, findings %v", tt, p.Level, p.Findings)
		}
	}
}

func TestReplicaThatCannotHoldTheDataIsNamed(t *testing.T) {
	for _, tt := range []struct {
		needed  string
		replica map[string]string
		named   bool
	}{
		{"17", map[string]string{"skein_version": "0.10.0"}, true},
		{"17", map[string]string{"skein_version": "0.11.0", "rdb_version_needed": "10"}, false},
		{"17", map[string]string{"redis_version": "8.8.0"}, true},
		{"17", map[string]string{"redis_version": "8.12.2"}, false},
		{"14", map[string]string{"skein_version": "0.10.0"}, false},
		{"14", map[string]string{"redis_version": "7.2.4", "valkey_version": "9.2.2"}, true},
		{"12", map[string]string{"redis_version": "7.2.4", "valkey_version": "9.2.2"}, false},
		{"12", map[string]string{"redis_version": "7.2.4"}, true},
		{"10", map[string]string{"redis_version": "7.0.15"}, false},
	} {
		at, asked := sources(table()), map[string]bool{}
		for addr, s := range at {
			asked[addr], s.info["rdb_version_needed"] = true, tt.needed
		}
		info := at[replicaB].info
		maps.DeleteFunc(info, func(field, _ string) bool { return strings.Contains(field, "_version") })
		maps.Copy(info, tt.replica)
		p := &Picture{}
		p.build(at, asked)
		p.judge("")

		if named := strings.Contains(fmt.Sprint(p.Findings), "cannot hold all data"); named != tt.named {
			t.Errorf("%+v: findings %v", tt, p.Findings)
		}
	}
}

package unshard

import (
	"maps"
	"testing"
)

func TestRulesFile(t *testing.T) {
	r, err := parseRules("cluster 7\ndb 1 version 2 slot 5461\nlater addition\ndb 3 version 4 slot -1\n")
	if want := (map[int]rule{1: {2, 5461}, 3: {4, -1}}); err != nil || r.cluster != 7 || !maps.Equal(r.byDB, want) {
		t.Errorf("parseRules = %v, %v", r, err)
	}
	for _, bad := range []string{"", "cluster 7\ndb 1 version 2 slot 54", "cluster 7\ndb 0 version 2 slot 1\n", "cluster 7\ndb 1 version 2 slot 16384\n"} {
		if _, err := parseRules(bad); err == nil {
			t.Errorf("parseRules accepts %q", bad)
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add("cluster 7\ndb 1 version 2 slot 5461\napplied\n")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := parseRules(text)
		if again, _ := parseRules(r.String()); err == nil && !maps.Equal(again.byDB, r.byDB) {
			t.Errorf("%q is read back as %q", r, again)
		}
	})
}

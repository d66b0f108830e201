package mutants

import "testing"

func TestPatchAppliesOnlyWhereItFitsOnce(t *testing.T) {
	m, err := parse("Text.\n\nScenario: s\nCheck: lost\n\n--- a/f.go\n+++ b/f.go\n@@ -7,2 +7,2 @@\n a\n-b\n+c\n")
	if err != nil || m.Scenario != "s" || m.Check != "lost" || m.File != "f.go" {
		t.Fatalf("parse = %+v, %v", m, err)
	}
	for source, want := range map[string]string{"x\na\nb\ny\n": "x\na\nc\ny\n", "x\na\nd\n": "", "x\na\nb\nx\na\nb\n": "", "x\nxa\nb\n": ""} {
		if got, err := m.Apply(source); got != want || (err == nil) != (want != "") {
			t.Errorf("Apply(%q) = %q, %v; want %q", source, got, err, want)
		}
	}
}

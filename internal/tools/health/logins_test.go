package health

import (
	"strings"
	"testing"
)

func TestRefusedLoginIsAFinding(t *testing.T) {
	p := &Picture{Nodes: []*Node{{ID: "a", Addr: "10.0.0.1:7000", Up: true, refusedBy: []string{"b"}}, {ID: "b", Addr: "10.0.0.2:7000", Up: true}}}
	if p.judge(""); p.Level != Warning || !strings.Contains(p.Verdict, "cannot log in to 10.0.0.2:7000") {
		t.Errorf("level %s: %s", p.Level, p.Verdict)
	}
}

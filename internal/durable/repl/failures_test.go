package repl

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/reasons"
)

func TestErrorOfASyncIsOneLineOfINFO(t *testing.T) {
	got := newSyncFailure(errors.New("repl: a=1,b\r\nrole:master"+strings.Repeat("é", 1000)), reasons.None).text
	if !strings.HasPrefix(got, "a 1,b  role:master") || !strings.HasSuffix(got, "é...") || len(got) > maxFailureText+3 {
		t.Errorf("the text is %q", got)
	}
}

func TestOnlyTheLastDroppedReplicasAreKept(t *testing.T) {
	var d droppedReplicas
	for i := range 100 {
		d.note(fmt.Sprint(i/2), new(syncFailure))
	}
	d.note("49", nil)
	if len(d) != maxDropped-1 || d[0].name != "34" || d[len(d)-1].name != "48" {
		t.Errorf("the list is %v", d)
	}
}

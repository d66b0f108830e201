package local

import (
	"errors"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/reasons"
)

func TestErrorOfASyncIsOneLineOfINFO(t *testing.T) {
	got := NewFailure(errors.New("repl: a=1,b\r\nrole:master"+strings.Repeat("é", 1000)), reasons.None).text
	if !strings.HasPrefix(got, "a 1,b  role:master") || !strings.HasSuffix(got, "é...") || len(got) > maxFailureText+3 {
		t.Errorf("the text is %q", got)
	}
}

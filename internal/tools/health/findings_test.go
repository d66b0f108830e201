package health

import (
	"strings"
	"testing"
)

func TestConnectionAdvice(t *testing.T) {
	for failure, flag := range map[string]string{
		"EOF": "--tls",
		"x509: certificate signed by unknown authority": "--cacert",
		"remote error: tls: certificate required":       "--cert and --key",
	} {
		if got := ConnectionAdvice("127.0.0.1:7000", failure); !strings.Contains(got, flag) {
			t.Errorf("advice for %q is %q, which does not name %s", failure, got, flag)
		}
	}
}

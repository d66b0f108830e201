package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

func TestNodesWithoutFullTrustStillExchangeIndexes(t *testing.T) {
	start := func() (*Server, func(...string)) {
		s := startNode(t, "cluster-port", freePort(t))
		c, err := client.Login{Dial: client.Dial}.Open(t.Context(), fmt.Sprint("127.0.0.1:", s.Config.Port.Get()))
		if err != nil {
			t.Fatal(err)
		}
		return s, func(commands ...string) {
			for _, line := range commands {
				if _, err := c.Call(strings.Fields(line)...); err != nil {
					t.Fatal(line, err)
				}
			}
		}
	}
	a, atA := start()
	b, atB := start()
	const restricted = "ACL SETUSER repl on >pw +psync +replconf +ping"
	atB(restricted, "CONFIG SET masteruser repl masterauth pw requirepass b", "CLUSTER ADDSLOTSRANGE 0 16383")
	atA(restricted, "CONFIG SET masteruser repl masterauth pw requirepass a", fmt.Sprint("CLUSTER MEET 127.0.0.1 ", b.Config.Port.Get(), " ", b.busPort))
	q := definitions.Message{Sums: map[string]string{command.UserKind: "sum", command.IndexKind: "sum"},
		Entries: definitions.Table{command.UserKind: {"app": {Count: 1, Text: "on"}}}}
	labtest.Eventually(t, func() string {
		answer, err := a.catalogCommands().Exchange(t.Context(), b.bus.View().Myself(), q)
		if err != nil || answer.Refusal == "" || answer.Sums[command.IndexKind] == "" {
			return fmt.Sprintf("got %+v, %v; want a refusal and the indexes", answer, err)
		}
		return ""
	})
	if users := b.catalog.Table()[command.UserKind]; len(users) > 0 {
		t.Errorf("the other node has taken %v", users)
	}
}

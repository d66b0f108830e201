package bykey

import (
	"context"
	"net"
	"testing"

	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

func TestSourceThatIsDemotedMeanwhileKeepsTheKey(t *testing.T) {
	n, target := labtest.New(t, labtest.NewDisk(), 16<<20), new(scriptedTarget)
	m := New(Options{Dial: func(ctx context.Context, host, port string) (net.Conn, error) {
		n.E.SetView(&route.View{Replica: true})
		return target.dial(ctx, host, port)
	}})
	n.Serve(m.Specs())
	defer n.Close()
	defer m.Close()
	c := n.Client()
	c.Do("SET k v")
	if reply := c.Do("MIGRATE target 1 k 0 120000"); reply == "+OK" || n.E.Store.DB(0).Keys() != 1 {
		t.Errorf("the reply is %q, and %d keys are left", reply, n.E.Store.DB(0).Keys())
	}
}

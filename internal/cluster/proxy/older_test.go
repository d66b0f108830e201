package proxy_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/testkit/fakepeer"
	"github.com/skeindb/skein/skeintest"
)

// meetOlderNode introduces to n a node without slots that has the features of release 0.4.0. Its client port hangs up.
func meetOlderNode(t *testing.T, n *skeintest.Node) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { port.Close() })
	go func() {
		for c, err := port.Accept(); err == nil; c, err = port.Accept() {
			c.Close()
		}
	}()
	older := fakepeer.New(t, "a")
	older.Set(func(h *model.Message) {
		h.Port, h.Features = uint16(port.Addr().(*net.TCPAddr).Port), model.FeatureSwapDB
	})
	var bus int
	_, rest, _ := strings.Cut(dial(t, n.Addr()).do("CLUSTER NODES"), n.Addr()+"@")
	if _, err := fmt.Sscanf(rest, "%d", &bus); err != nil {
		t.Fatal("the bus port is unknown: ", err)
	}
	fakepeer.Meet(bus, older)
}

// Beside a node of 0.4.0, each node is asked for its subscribers, and checks the client's rights.
func TestMessagesBesideAnOlderNode(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"user": "app on >app ~* &* +@all"})
	home, other := cluster.Owner("b"), cluster.Owner("a")
	c, early, sub := dial(t, home.ProxyAddr()), dial(t, home.ProxyAddr()), dial(t, other.Addr())
	early.want("SUBSCRIBE early", "[subscribe early 1]")
	meetOlderNode(t, home)
	early.hears("closed") // it would miss that node's events

	sub.want("SUBSCRIBE news; PSUBSCRIBE x*", "[subscribe news 1]; [psubscribe x* 2]")
	c.await("AUTH app app; PUBLISH news hello; PUBSUB NUMSUB news; PUBSUB NUMPAT; PUBSUB CHANNELS n*", "OK; 1; [news 1]; 1; [news]")
	sub.hears("[message news hello]")
	dial(t, other.Addr()).want("ACL SETUSER app resetchannels -pubsub", "OK")
	c.await("PUBLISH news hello; PUBSUB NUMPAT; PUBSUB CHANNELS", "0; 0; NOPERM ...")
}

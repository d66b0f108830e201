package ondisk_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/skeintest"
)

// nodes.conf says that the files have every confirmed write. While that cannot be taken back, it must stay true.
func TestSyncingGoesOnWhileNodesConfPromisesIt(t *testing.T) {
	n := skeintest.Cluster(t, 1, 1, skeintest.Settings{"cluster-safe-writes": "yes", "appendonly": "yes", "appendfsync": "always"}).Owner("a")
	c, err := client.Login{Dial: client.Dial}.Open(t.Context(), n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	n.FullDisk(true)
	defer n.FullDisk(false)
	for name, value := range map[string]string{"appendonly": "no", "appendfsync": "everysec", "no-appendfsync-on-rewrite": "yes"} {
		if _, err := c.Call("CONFIG", "SET", name, value); !strings.Contains(fmt.Sprint(err), "must first be recorded") {
			t.Errorf("CONFIG SET %s %s: %v", name, value, err)
		}
	}
}

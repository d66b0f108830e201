package shutdown_test

import (
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/skeintest"
)

func TestNodeDoesNotExitWithWritesThatItCannotSave(t *testing.T) {
	for _, settings := range []skeintest.Settings{{"appendonly": "yes"}, {"save": "3600 1"}} {
		n := skeintest.Server(t, settings)
		c, err := client.Login{Dial: client.Dial}.Open(t.Context(), n.Addr())
		if err != nil {
			t.Fatal(err)
		}
		c.Call("SET", "a", "1")
		n.FullDisk(true)
		c.Call("SET", "b", "1")
		if _, err := c.Call("SHUTDOWN"); !client.Refused(err) {
			t.Fatalf("with %v, SHUTDOWN gets %v", settings, err)
		}
		n.FullDisk(false)
		if got, err := c.Call("GET", "a"); got.Text() != "1" {
			t.Errorf("with %v, GET then gets %v, %v", settings, got, err)
		}
	}
}

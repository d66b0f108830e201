package backup

import (
	"context"
	"net"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/skeintest"
)

// In release 0.3.0, JSON.MERGE with null deleted the element. A restore gives the data that the server had.
func TestRestoreOfCorrectedCommands(t *testing.T) {
	t.Parallel()
	check := func(source, want string) {
		t.Helper()
		target, _ := restored(t, source)
		if got := do(t, target, "JSON.GET j .list"); got != want {
			t.Errorf("%s: %s, want %s", source, got, want)
		}
	}
	check("testdata/revision1", "[2,3]")
	check("../../durable/aof/testdata/60f1f398-corrected", "[2,3]")

	source, dir := skeintest.Server(t), t.TempDir()
	// The backup begins while the server seems to be of the old release, and goes on after the upgrade.
	old := func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := client.Dial(ctx, addr)
		return rewriting{c, "skein_command_revision", "skein_something_absent"}, err
	}
	stop := start(t, Options{}, old, source.Addr(), archive.Folder(dir))
	awaitNow(t, dir)
	stop()
	await, stop := follow(t, source.Addr(), dir)
	eventually(t, "a new snapshot", func() bool { return len(latest(t, dir).Snapshots) > 1 })
	do(t, source, `JSON.SET j $ {"list":[1,2,3]}`, "JSON.MERGE j $.list[0] null")
	await()
	stop()
	check(dir, "[null,2,3]")
}

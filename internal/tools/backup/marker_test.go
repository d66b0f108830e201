package backup

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/skeintest"
)

const restoreMarker = "skein:restore-in-progress"

// The marker lets a restore write into a target that has keys, so it must count only for the same request.
func TestOnlyTheSameRestoreIsResumed(t *testing.T) {
	t.Parallel()
	const changes = "#TS:1700000005;SET " + restoreMarker + " foreign"
	target, dir := skeintest.Server(t), writeAOF(t, t.TempDir(), oldRDB, changes)
	login := intercept(func(request string) error {
		if strings.Contains(request, "\nDEL\r") && len(target.Keys()) > 0 {
			return io.ErrClosedPipe
		}
		return nil
	})
	wantText(t, restorer.Run(t.Context(), restorer.Options{Yes: true}, []string{dir}, login, target.Addr(), nil, io.Discard), "incomplete")
	for _, args := range [][]string{{writeAOF(t, t.TempDir(), oldRDB, changes)}, {"--to=1700000009", dir}, {"--match=a", dir}, {"--shift-ttl", dir}, {"--database=0", dir}} {
		_, err := run(t.Context(), restorer.Command(nil), append(args, "--yes", target.Addr())...)
		wantText(t, err, "the target has 2 keys")
	}
	wantText(t, must(t, restorer.Command(nil), "--yes", dir, target.Addr()), "Restored 1 key.")
	wantText(t, target.Keys(), "[a]")
}

// A restore to a later time would leave the keys that have been deleted since.
func TestResumedRestoreKeepsItsTime(t *testing.T) {
	t.Parallel()
	target, dir := skeintest.Server(t), t.TempDir()
	c, _ := newCommitter(t, archive.Folder(dir))
	commitCommands(t, c, "SET early 1")
	for _, loseMarker := range []bool{true, false} {
		login := intercept(func(request string) error {
			if !strings.Contains(request, "\nearly\r") {
				return nil
			} else if loseMarker {
				do(t, target, "DEL "+restoreMarker)
			}
			return io.ErrClosedPipe
		})
		err := restorer.Run(t.Context(), restorer.Options{Yes: true}, []string{dir}, login, target.Addr(), nil, io.Discard)
		if err == nil || strings.Contains(err.Error(), "--merge") != loseMarker {
			t.Errorf("the marker is lost: %v; error %v", loseMarker, err)
		}
	}
	commitCommands(t, c, "RENAME early late")
	must(t, restorer.Command(nil), "--yes", dir, target.Addr())
	wantText(t, target.Keys(), "[early]")
}

func TestRestoreChecksEveryRightFirst(t *testing.T) {
	t.Parallel()
	target, dir := skeintest.Server(t), t.TempDir()
	do(t, target, "SET a saved")
	must(t, Command(nil), "--users", target.Addr(), dir)
	do(t, target, "RENAME a kept")
	for _, tt := range [][2]string{{"set"}, {"del"}, {"flushall"}, {"function|flush"}, {"flushdb", "--database=0"}, {"scan", "--match=*"}, {"acl|setuser", "--users"}} {
		do(t, target, "ACL SETUSER limited on >p ~* +@all -"+tt[0])
		_, err := run(t.Context(), restorer.Command(nil), append(strings.Fields(tt[1]), "--user=limited", "--pass=p", "--yes", "--replace", dir, target.Addr())...)
		wantText(t, err, "NOPERM")
		wantText(t, fmt.Sprint(err, target.Keys()), "not changed [kept]")
	}
}

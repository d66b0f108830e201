package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/testkit/testseed"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/skeintest"
)

// atProxy runs commands in a database at a cluster's proxy port, and returns the last reply.
func atProxy(t *testing.T, c *skeintest.Nodes, db int, commands ...string) resp.Reply {
	t.Helper()
	conn, err := client.Login{Dial: client.Dial}.Open(t.Context(), c.Nodes()[0].ProxyAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	all := [][]string{{"SELECT", strconv.Itoa(db)}}
	for _, command := range commands {
		all = append(all, strings.Fields(command))
	}
	replies, err := conn.Pipeline(time.Minute, all)
	for _, v := range replies {
		err = cmp.Or(err, v.Err())
	}
	if err != nil {
		t.Fatalf("database %d: %v", db, err)
	}
	return replies[len(commands)]
}

func documents(n, size int) (commands []string) {
	for i := range n {
		commands = append(commands, fmt.Sprintf("HSET k%d tag a text %s", i, strings.Repeat("x", size)))
	}
	return commands
}

// Goal: a backup restores into a new cluster with the settings of its source.
// Method: random shards, databases, rules, sizes and indexes, with a maxmemory just above what the source needs.
func TestAnyLayoutRestores(t *testing.T) {
	t.Parallel()
	seed, rounds := testseed.Get(t), 30
	if testlimit.Short() {
		rounds = 3
	}
	for round := range rounds {
		t.Run(strconv.Itoa(round), func(t *testing.T) {
			r, dir := rand.New(rand.NewPCG(seed, uint64(round))), t.TempDir()
			shards, dbs := 1+round%3, r.Perm(16)[:2+r.IntN(4)]
			source, indexed := skeintest.Cluster(t, shards, 0), map[int]bool{}
			for _, db := range dbs {
				if db > 0 && r.IntN(4) > 0 {
					source.Unshard(db)
				}
				if indexed[db] = r.IntN(2) == 0; indexed[db] {
					atProxy(t, source, db, "FT.CREATE i SCHEMA tag TAG", "FT.ALIASADD alias i")
				}
				atProxy(t, source, db, documents(r.IntN(4)*r.IntN(500), 2000)...)
			}
			var limit int64
			for _, n := range source.Nodes() {
				loadLibrary(t, n, "lib")
				limit = max(limit, client.Number(client.Fields(do(t, n, "INFO memory")), "used_memory")+1<<20) // and the buffers of the restore
			}
			must(t, Command(nil), source.Nodes()[0].ProxyAddr(), dir)
			target := skeintest.Cluster(t, shards, 0, skeintest.Settings{"maxmemory": fmt.Sprint(limit)})
			t.Log(must(t, restorer.Command(nil), "--yes", dir, "redis://"+target.Nodes()[0].ProxyAddr()))
			state := func(c *skeintest.Nodes) string {
				text := fmt.Sprint(hashslot.PinsOf(client.Fields(do(t, c.Nodes()[0], "INFO cluster"))).DBs(), replies(t, c.Nodes()[shards-1], "FUNCTION LIST"))
				for _, db := range dbs {
					if text += atProxy(t, c, db, "DBSIZE").String(); indexed[db] {
						text += atProxy(t, c, db, "FT.SEARCH alias @tag:{a} LIMIT 0 0").String()
					}
				}
				return text
			}
			wantText(t, state(target), state(source))
		})
	}
}

func TestFullCacheRestoresOnlyWhereItFits(t *testing.T) {
	t.Parallel()
	cache := func(limit string) *skeintest.Nodes {
		return skeintest.Cluster(t, 1, 0, skeintest.Settings{"maxmemory": limit, "maxmemory-policy": "allkeys-lru"})
	}
	source, dir := cache("8mb"), t.TempDir()
	atProxy(t, source, 0, documents(5000, 2000)...)
	must(t, Command(nil), source.Addrs()[0], dir)
	wantText(t, must(t, restorer.Command(nil), "--yes", dir, cache("8mb").Addrs()[0]), "may evict keys")
	_, err := run(t.Context(), restorer.Command(nil), "--yes", dir, cache("5mb").Addrs()[0])
	wantText(t, err, "The target was not changed")
}

func TestServerThatRefusesWritesRestoresIntoItsLike(t *testing.T) {
	t.Parallel()
	settings := skeintest.Settings{"maxmemory": "8000000"}
	source, target, dir := skeintest.Server(t, settings), skeintest.Server(t, settings), t.TempDir()
	do(t, source, "CONFIG SET maxmemory 8150000") // scripts and concurrent writes take a server a little over its limit
	c := connect(t, source)
	for i, err := 0, error(nil); err == nil; i++ {
		_, err = c.Call("SET", strconv.Itoa(i), strings.Repeat("x", 4000))
	}
	do(t, source, "CONFIG SET maxmemory 8000000")
	must(t, Command(nil), source.Addr(), dir)
	must(t, restorer.Command(nil), "--yes", dir, target.Addr())
	wantText(t, replies(t, target, "DBSIZE", "CONFIG GET maxmemory"), replies(t, source, "DBSIZE", "CONFIG GET maxmemory"))
}

func TestRestoreOfOneDatabase(t *testing.T) {
	t.Parallel()
	c, dir := skeintest.Cluster(t, 2, 0), t.TempDir()
	c.Unshard(1)
	atProxy(t, c, 0, "SET other old")
	atProxy(t, c, 1, "MSET a old b old", "FT.CREATE i SCHEMA tag TAG")
	must(t, Command(nil), c.Addrs()[0], dir)
	atProxy(t, c, 0, "SET other new")
	atProxy(t, c, 1, "MSET a new c new", "DEL b")
	loadLibrary(t, c.Nodes()[0], "kept")
	_, err := run(t.Context(), restorer.Command(nil), "--yes", "--database=1", dir, c.Addrs()[0])
	wantText(t, err, "the target has 2 keys")
	for _, tt := range []struct {
		flags string
		db    int
		want  string
	}{{"--into=5 --replace", 5, `["old" "old" (nil)]`}, {"--add", 1, `["new" "old" "new"]`}, {"--replace", 1, `["old" "old" (nil)]`}} {
		must(t, restorer.Command(nil), append(strings.Fields(tt.flags), "--yes", "--database=1", dir, c.Addrs()[0])...)
		wantText(t, atProxy(t, c, tt.db, "FT.INFO i", "SUNION x y z", "MGET a b c"), tt.want)
		wantText(t, atProxy(t, c, 0, "MGET other a"), `["new" (nil)]`)
		do(t, c.Nodes()[0], "FCALL kept 0")
	}
}

func TestMergeMovesNoAlias(t *testing.T) {
	t.Parallel()
	dir, target := backupOf(t, "FT.CREATE v1 SCHEMA a TAG", "FT.ALIASADD live v1", "FT.CREATE other SCHEMA a TAG"), skeintest.Server(t)
	do(t, target, "FT.CREATE v2 SCHEMA b TAG", "FT.ALIASADD live v2", "FT.CREATE other SCHEMA b TAG")
	if out := must(t, restorer.Command(nil), "--yes", "--merge", dir, target.Addr()); strings.Count(out, "Conflict: ") != 2 {
		t.Errorf("want two conflicts in:\n%s", out)
	}
	wantText(t, replies(t, target, "FT.INFO live"), "v2")
}

// locked is a folder in which no file can be replaced or deleted.
type locked struct{ archive.Folder }

func (locked) Remove(context.Context, string) error { return fs.ErrPermission }

func (l locked) Create(ctx context.Context, name string) (archive.Upload, error) {
	if _, err := os.Stat(filepath.Join(string(l.Folder), name)); err == nil {
		return nil, fs.ErrPermission
	}
	return l.Folder.Create(ctx, name)
}

// The backup restarts in a locked store. Its address then leads to a cluster's proxy port in place of a server.
func TestFollowNoticesThatItsSourceHasBecomeACluster(t *testing.T) {
	t.Parallel()
	server, c, dir := skeintest.Server(t), skeintest.Cluster(t, 2, 0), t.TempDir()
	atProxy(t, c, 0, "MSET a 1 b 2")
	var replaced atomic.Bool
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		if addr == server.Addr() && replaced.Load() {
			addr = c.Nodes()[0].ProxyAddr()
		}
		return client.Dial(ctx, addr)
	}
	stop := func() {}
	for range 2 {
		stop()
		stop = start(t, Options{}, dial, server.Addr(), locked{archive.Folder(dir)})
		awaitNow(t, dir)
	}
	replaced.Store(true)
	server.Kill()
	eventually(t, "a backup of the cluster", func() bool { return latest(t, dir).Cluster })
	target, _ := restored(t, dir)
	wantText(t, target.Keys(), "[a b]")
}

func TestRestoreAddsTheDefinitionsOfItsTime(t *testing.T) {
	t.Parallel()
	source, target, dir := skeintest.Cluster(t, 1, 0), skeintest.Cluster(t, 2, 0), t.TempDir()
	atProxy(t, source, 0, "ACL SETUSER early on", "CONFIG SET maxmemory-policy allkeys-lru notify-keyspace-events gE")
	atProxy(t, target, 0, "CONFIG SET maxmemory-policy allkeys-lfu")
	start(t, Options{Users: true}, client.Dial, source.Addrs()[0], archive.Folder(dir))
	awaitNow(t, dir)
	before := latest(t, dir).To
	awaitNow(t, dir)
	atProxy(t, source, 0, "ACL SETUSER late on")
	eventually(t, "the new user to be saved", func() bool { return len(latest(t, dir).Topology) > 1 })
	for _, tt := range [][2]string{{"--database=0", `["default"]`}, {"--merge", `["default"]`}, {"--users --to=" + before.String(), `["default" "early"]`}, {"--users", `["default" "early" "late"]`}} {
		t.Log(must(t, restorer.Command(nil), append(strings.Fields(tt[0]), "--yes", dir, target.Addrs()[0])...))
		wantText(t, replies(t, target.Nodes()[1], "ACL USERS"), tt[1])
	}
	wantText(t, replies(t, target.Nodes()[1], "CONFIG GET maxmemory-policy"), "allkeys-lfu")
	wantText(t, replies(t, target.Nodes()[1], "CONFIG GET notify-keyspace-events"), "gE")
}

func TestBackupHasUsersOnlyOnRequest(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Cluster(t, 1, 0), t.TempDir()
	atProxy(t, source, 0, "ACL SETUSER app on >secret", "CONFIG SET maxmemory-policy allkeys-lru")
	must(t, Command(nil), source.Addrs()[0], dir)
	out := must(t, restorer.Command(nil), "--yes", dir, skeintest.Server(t).Addr())
	if wantText(t, out, `"maxmemory-policy"`); strings.Contains(out, `"app"`) {
		t.Errorf("the backup has the user:\n%s", out)
	}
}

// The restore loses its target as soon as it has raised the limit.
func TestRepeatedRestoreLowersARaisedLimit(t *testing.T) {
	t.Parallel()
	dir, target := backupOf(t, documents(850, 8000)...), skeintest.Server(t, skeintest.Settings{"maxmemory": "8000000"})
	raised := func() bool { return !strings.Contains(replies(t, target, "CONFIG GET maxmemory"), "8000000") }
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		if raised() {
			interrupt()
			return nil, net.ErrClosed
		}
		return client.Dial(ctx, addr)
	}
	err := restorer.Run(ctx, restorer.Options{Yes: true}, []string{dir}, client.Login{Dial: dial}, target.Addr(), nil, io.Discard)
	if err == nil || !raised() {
		t.Fatalf("the limit was not left raised: %v", err)
	}
	if must(t, restorer.Command(nil), "--yes", dir, target.Addr()); raised() {
		t.Error("the limit is still raised")
	}
}

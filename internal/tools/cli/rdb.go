package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// saveRDB is --rdb and --functions-rdb. It asks for a snapshot as a replica does. An existing
// file is replaced only by a complete snapshot.
func (t *tool) saveRDB() error {
	path := cmp.Or(t.functionsFile, t.rdbFile)
	if path == "-" {
		if terminal.Is(t.out) {
			return errors.New("a snapshot is binary data: redirect the output, or name a file")
		}
		return t.download(t.out, path)
	}
	mode := os.FileMode(0o644)
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() { // a pipe, a device or a link
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
		if err != nil {
			return err
		}
		return errors.Join(t.download(f, path), f.Close())
	} else if err == nil {
		mode = info.Mode().Perm()
	}
	f, err := os.OpenFile(fmt.Sprintf("%s.%d.tmp", path, os.Getpid()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(t.download(f, path), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

func (t *tool) download(w io.Writer, path string) error {
	t.state.resp3 = false
	if err := t.connect(); err != nil {
		return err
	}
	if t.wholeCluster() {
		if l, _ := t.layout(); l != nil && len(l.primaries) > 1 {
			fmt.Fprintf(t.errOut, "The cluster has %d shards. This snapshot holds only the shard of %s.\n", len(l.primaries), t.addr)
		}
	}
	t.query(replclient.Capabilities(replclient.Unsharded)...) // old servers refuse these two, and work without them
	t.query("REPLCONF", "rdb-only", "1")
	if t.functionsFile != "" {
		if _, err := t.query("REPLCONF", "rdb-filter-only", "functions"); err != nil {
			return err
		}
	}
	if err := t.connect(); err != nil {
		return err
	}
	return t.use(func(c *client.Conn) error {
		if _, err := c.Write(resp.AppendCommandStrings(nil, "SYNC")); err != nil {
			return err
		}
		fmt.Fprintf(t.errOut, "SYNC sent to master, writing the snapshot to '%s'\n", path)
		snapshot, err := replclient.OpenSnapshot(c)
		if err != nil {
			return fmt.Errorf("snapshot of %s: SYNC failed: %w", t.addr, err)
		}
		n, err := io.Copy(w, snapshot)
		if err != nil {
			return fmt.Errorf("snapshot of %s: %w", t.addr, err)
		}
		fmt.Fprintf(t.errOut, "Transfer finished with success after %d bytes\n", n)
		return nil
	})
}

package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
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
	t.query("REPLCONF", "capa", "eof") // old servers refuse these two, and work without them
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
		n, err := copySnapshot(w, c.Reader)
		if err != nil {
			return fmt.Errorf("snapshot of %s: %w", t.addr, err)
		}
		fmt.Fprintf(t.errOut, "Transfer finished with success after %d bytes\n", n)
		return nil
	})
}

// copySnapshot copies the reply to SYNC: "$length" and that many bytes, or "$EOF:mark" and
// everything before the mark. Empty lines precede it while the server prepares the snapshot.
func copySnapshot(w io.Writer, r *resp.Reader) (int64, error) {
	header := ""
	for header == "" {
		line, err := r.Line()
		if err != nil {
			return 0, err
		}
		header = string(line)
	}
	if mark, ok := strings.CutPrefix(header, "$EOF:"); ok && mark != "" {
		return copyUntil(w, r, []byte(mark))
	}
	size, err := strconv.ParseInt(header[1:], 10, 64)
	if header[0] != '$' || err != nil || size < 0 {
		return 0, fmt.Errorf("SYNC failed: %s", header[1:])
	}
	return io.CopyN(w, r, size)
}

func copyUntil(w io.Writer, r io.Reader, mark []byte) (written int64, err error) {
	buf := make([]byte, 0, 64<<10+len(mark))
	for {
		n, readErr := r.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		end := bytes.Index(buf, mark)
		found := end >= 0
		if !found {
			end = max(len(buf)-len(mark), 0) // the rest may be the beginning of the mark
		}
		n, err := w.Write(buf[:end])
		if written += int64(n); err != nil || found {
			return written, err
		} else if readErr != nil {
			return written, readErr
		}
		buf = buf[:copy(buf, buf[end:])]
	}
}

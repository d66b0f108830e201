package archive

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"sync"
)

// Hold returns the archive with one file kept until release is called, so that a file which has been
// read once can be read again, even after it has been pruned. A file in a folder is kept open. One in
// a bucket is copied to a temporary file when it is first read. Until a reading has
// succeeded, only one goroutine at a time may read it.
func (a *Archive) Hold(ctx context.Context, id string, f File) (held *Archive, release func(), err error) {
	h := &heldFile{Storage: a.storage, name: id + "/" + f.Name}
	if _, isFolder := a.storage.(Folder); isFolder {
		body, err := a.open(ctx, id, f)
		if err != nil {
			return nil, nil, err
		}
		h.file = body.(*os.File)
	}
	clone := *a
	clone.storage = h
	return &clone, func() { h.file.Close() }, nil // a nil file may be closed
}

// heldFile is storage in which one file stays readable.
type heldFile struct {
	Storage
	name     string
	file     *os.File // nil until it has been downloaded
	verified bool     // its SHA-256 was right
}

func (h *heldFile) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if name != h.name {
		return h.Storage.Open(ctx, name)
	}
	if h.file == nil {
		if err := h.download(ctx); err != nil {
			return nil, err
		}
	}
	return io.NopCloser(io.NewSectionReader(h.file, 0, math.MaxInt64)), nil
}

func (h *heldFile) download(ctx context.Context) error {
	body, err := h.Storage.Open(ctx, h.name)
	if err != nil {
		return err
	}
	defer body.Close()
	f, err := TempFile()
	if err == nil {
		_, err = io.Copy(f, body)
	}
	if err != nil {
		f.Close()
		return fmt.Errorf("download %s into $TMPDIR, which needs room for all snapshots: %v", h.name, err)
	}
	h.file = f
	return nil
}

// Cached returns the archive with a cache, so that each file in a bucket is downloaded only once. The
// cache is a temporary file, which release frees.
func (a *Archive) Cached() (cached *Archive, release func()) {
	if !a.IsRemote() {
		return a, func() {}
	}
	clone, c := *a, &cache{Storage: a.storage, places: map[string][2]int64{}}
	clone.storage = c
	return &clone, func() { c.file.Close() }
}

type cache struct {
	Storage
	mu     sync.Mutex // held during a download, because all readers want the same file next
	file   *os.File
	size   int64
	places map[string][2]int64 // offset and length
}

func (c *cache) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.places[name]; !ok {
		body, err := c.Storage.Open(ctx, name)
		if err != nil {
			return nil, err
		}
		defer body.Close()
		if c.file == nil {
			if c.file, err = TempFile(); err != nil {
				return nil, err
			}
		}
		n, err := io.Copy(io.NewOffsetWriter(c.file, c.size), body)
		if err != nil {
			return nil, fmt.Errorf("download %s into $TMPDIR: %v", name, err)
		}
		c.places[name], c.size = [2]int64{c.size, n}, c.size+n
	}
	return io.NopCloser(io.NewSectionReader(c.file, c.places[name][0], c.places[name][1])), nil
}

// TempFile returns a temporary file that has no name. If TMPDIR is not set and /tmp cannot be used, as
// in a container with a read-only root, the file is in the working directory.
func TempFile() (*os.File, error) {
	const prefix = "skein-restore-"
	f, err := os.CreateTemp("", prefix)
	if err != nil && os.Getenv("TMPDIR") == "" {
		f, _ = os.CreateTemp(".", prefix) // the first error is the one to report
	}
	if f == nil {
		return nil, fmt.Errorf("%v; set TMPDIR to a folder for temporary files", err) // not wrapped: no file of the backup is missing
	}
	os.Remove(f.Name())
	return f, nil
}

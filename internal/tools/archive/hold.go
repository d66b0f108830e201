package archive

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
)

// Hold returns the archive with one file kept until release is called, so that a file which has been
// read once can be read again, even after it has been pruned. A file in a folder is kept open. One in
// a bucket is copied to a temporary file when it is first read. One goroutine at a time may read it.
func (a *Archive) Hold(ctx context.Context, id string, f File) (held *Archive, release func(), err error) {
	h := &heldFile{storage: a.storage, name: id + "/" + f.Name}
	if _, isFolder := a.storage.(folder); isFolder {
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
	storage
	name     string
	file     *os.File // nil until it has been downloaded
	verified bool     // its SHA-256 was right
}

func (h *heldFile) open(ctx context.Context, name string) (io.ReadCloser, error) {
	if name != h.name {
		return h.storage.open(ctx, name)
	}
	if h.file == nil {
		if err := h.download(ctx); err != nil {
			return nil, err
		}
	}
	return io.NopCloser(io.NewSectionReader(h.file, 0, math.MaxInt64)), nil
}

func (h *heldFile) download(ctx context.Context) error {
	body, err := h.storage.open(ctx, h.name)
	if err != nil {
		return err
	}
	defer body.Close()
	f, err := os.CreateTemp("", "skein-restore-")
	if err == nil {
		os.Remove(f.Name())
		_, err = io.Copy(f, body)
	}
	if err != nil {
		f.Close()
		return fmt.Errorf("download %s into $TMPDIR, which needs room for all snapshots: %v", h.name, err)
	}
	h.file = f
	return nil
}

package memlimit

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
)

// kernelFiles reads the same small files of /proc and /sys again and again. It keeps them open: opening
// a control group's files takes half a millisecond, during which a node with one processor serves nobody.
type kernelFiles struct {
	root string // "/", except in tests
	keep int    // how many stay open; further ones are opened for each read
	open map[string]*os.File
	buf  []byte
}

// filesToKeep returns how many descriptors the node's reserve can spare under a limit on open files.
func filesToKeep(limit int) int { return min(limit/512, 8) }

// read returns the present text of a file below root, without surrounding space.
func (k *kernelFiles) read(path string) (string, error) {
	if f := k.open[path]; f != nil {
		if text, err := k.text(f); err == nil {
			return text, nil
		}
		f.Close() // the kernel has removed the file, and may have made a new one
		delete(k.open, path)
	}
	f, err := os.Open(filepath.Join(k.root, path))
	if err != nil {
		return "", err
	}
	if k.open == nil {
		k.open = map[string]*os.File{}
	}
	if len(k.open) < k.keep {
		k.open[path] = f
	} else {
		defer f.Close()
	}
	return k.text(f)
}

func (k *kernelFiles) text(f *os.File) (string, error) {
	for {
		switch n, err := f.ReadAt(k.buf, 0); err {
		case nil:
			k.buf = make([]byte, 2*n+512)
		case io.EOF:
			return string(bytes.TrimSpace(k.buf[:n])), nil
		default:
			return "", err
		}
	}
}

// close closes the files. A later read opens them again.
func (k *kernelFiles) close() {
	for _, f := range k.open {
		f.Close()
	}
	k.open, k.buf = nil, nil
}

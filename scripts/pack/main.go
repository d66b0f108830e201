// Pack writes the archives and checksums of a release. The options that make tar reproducible differ between systems.
//
//	pack archive UNIXTIME DIR   writes DIR to standard output, as tar with gzip
//	pack sums FILE...           prints checksums as sha256sum does, without directories
package main

import (
	"archive/tar"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

func main() {
	if err := run(os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "pack:", err)
		os.Exit(1)
	}
}

func run(out io.Writer, args []string) error {
	switch {
	case len(args) == 3 && args[0] == "archive":
		seconds, err := strconv.ParseInt(args[1], 10, 64)
		if err != nil {
			return err
		}
		return archive(out, args[2], time.Unix(seconds, 0))
	case len(args) > 1 && args[0] == "sums":
		return sums(out, args[1:])
	}
	return errors.New("usage: pack archive UNIXTIME DIR, or pack sums FILE")
}

// archive keeps only the names and contents of the files, and whether they are executable.
func archive(out io.Writer, dir string, modified time.Time) error {
	zipped := gzip.NewWriter(out)
	w, parent := tar.NewWriter(zipped), os.DirFS(filepath.Dir(dir))
	err := fs.WalkDir(parent, filepath.Base(dir), func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return add(w, parent, name, modified)
	})
	return errors.Join(err, w.Close(), zipped.Close())
}

func add(w *tar.Writer, files fs.FS, name string, modified time.Time) error {
	info, err := fs.Stat(files, name)
	if err != nil {
		return err
	}
	if info.IsDir() {
		return w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: 0o755, ModTime: modified})
	}

	content, err := fs.ReadFile(files, name)
	if err != nil {
		return err
	}
	header := &tar.Header{Name: name, Mode: 0o644, Size: int64(len(content)), ModTime: modified}
	if info.Mode()&0o100 != 0 {
		header.Mode = 0o755
	}
	if err := w.WriteHeader(header); err != nil {
		return err
	}
	_, err = w.Write(content)
	return err
}

func sums(out io.Writer, paths []string) error {
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(out, "%x  %s\n", sha256.Sum256(content), filepath.Base(path)); err != nil {
			return err
		}
	}
	return nil
}

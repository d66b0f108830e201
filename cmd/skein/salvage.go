package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/internal/types"
)

// salvageRDB implements "skein check-rdb --salvage". It never overwrites a file.
func salvageRDB(damaged, target string) error {
	data, err := os.ReadFile(damaged)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	out := checkOutput()
	keys, libraries, err := rdb.Salvage(f, data, types.Table(), out)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil && keys+libraries == 0 {
		err = fmt.Errorf("%s has no readable keys", damaged)
	}
	if err != nil {
		os.Remove(target)
		return err
	}
	fmt.Fprintf(out, "Wrote %s to %s.\n", terminal.Plural(keys, "key"), target)
	return nil
}

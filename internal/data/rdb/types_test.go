package rdb_test

import (
	"os"
	"testing"

	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/types"
)

func TestMain(m *testing.M) {
	rdb.AllTypes = types.Table()
	os.Exit(m.Run())
}

package rdb

import "github.com/skeindb/skein/internal/data/store"

// AllTypes is the table of the real value types. They import this package, so only the external test
// package can import them; it sets this variable.
var AllTypes *store.Types

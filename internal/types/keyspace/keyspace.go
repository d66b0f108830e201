// Package keyspace has the commands on keys of any type, such as DEL, EXPIRE, SCAN, COPY and DUMP,
// and SORT, which works on several types.
package keyspace

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// Commands returns the declarations of the package's commands. Each call returns new ones.
func Commands() []*command.Spec {
	return slices.Concat(genericSpecs(), expireSpecs(), scanSpecs(), sortSpecs(), dumpSpecs())
}

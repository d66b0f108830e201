// Package compat lists what Skein does only to be compatible with Redis and Valkey: the versions
// it reports, the INFO fields that are constant, the DEBUG subcommands that do nothing, and the
// defaults and wording that differ between the two dialects.
// docs/reference/compatibility.md tells users the same.
//
// The package holds data and no state. The code that acts on an entry is in the package whose
// subject it is.
package compat

// RedisVersion is the version that Skein reports to clients and writes into files. Clients
// choose features by it.
const RedisVersion = "7.2.4"

// ValkeyVersion is the Valkey release whose commands Skein has.
const ValkeyVersion = "9.1.0"

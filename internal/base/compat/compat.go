// Package compat lists what Skein does only to be compatible with Redis and Valkey: the versions
// it reports, the INFO fields that are constant, the DEBUG subcommands that do nothing, and the
// defaults and wording that differ between the two dialects.
// docs/reference/compatibility.md tells users the same.
//
// The package holds data and no state. The code that acts on an entry is in the package whose
// subject it is.
package compat

import (
	"strconv"
	"strings"
)

// RedisVersion is the newest Redis release whose core commands Skein has. Skein reports it unless
// the directive redis-version names an older one. Clients choose features by it.
const RedisVersion = "8.8.0"

// ValkeyRedisVersion is the Redis version that Valkey reports, and so does its dialect.
const ValkeyRedisVersion = "7.2.4"

// ValkeyVersion is the Valkey release whose commands Skein has.
const ValkeyVersion = "9.1.0"

// OldestPeer is the release from which a rolling upgrade to this source starts. No older Skein works in its cluster.
const OldestPeer = "0.10.0"

// VersionNumber returns a version "major.minor.patch" as 0x00MMmmpp, the form of Lua's
// REDIS_VERSION_NUM. It returns 0 for any other text.
func VersionNumber(version string) (n int) {
	parts := strings.Split(version, ".")
	if len(parts) != 3 {
		return 0
	}
	for _, part := range parts {
		i, err := strconv.ParseUint(part, 10, 8)
		if err != nil {
			return 0
		}
		n = n<<8 | int(i)
	}
	return n
}

// The first releases that read only the short backlens in a listpack (ds.Backlens), as VersionNumber returns them.
const (
	ShortBacklensRedis  = 0x080800
	ShortBacklensValkey = 0x090100
)

// NeedsShortBacklens reports whether the server with these fields of INFO is such a release, or a later one.
func NeedsShortBacklens(info map[string]string) bool {
	if info["skein_version"] != "" {
		return false
	}
	return VersionNumber(info["redis_version"]) >= ShortBacklensRedis || VersionNumber(info["valkey_version"]) >= ShortBacklensValkey
}

// SubscribeDeniesOOM reports whether a Redis version refuses new subscriptions while it is out of
// memory. Redis 8.8 does; Redis 8.0 and Valkey do not.
func SubscribeDeniesOOM(version string) bool { return VersionNumber(version) >= VersionNumber("8.8.0") }

// RDBVersionOf returns the newest version of Redis's format whose data the server with these fields of INFO can hold,
// or 0 if they do not tell. Valkey 9 has the data of version 12 in a format of its own.
func RDBVersionOf(info map[string]string) int {
	type release struct{ from, version int } // from as VersionNumber returns it
	number, releases := VersionNumber(info["redis_version"]), []release{{0x080c00, 17}, {0x080a00, 15}, {0x080800, 14}, {0x080600, 13}, {0x070400, 12}, {0x070200, 11}, {0x070000, 10}}
	switch {
	case info["rdb_version_needed"] != "": // Skein from 0.11.0 on
		return 17
	case info["skein_version"] != "":
		return 14
	case info["valkey_version"] != "":
		number, releases = VersionNumber(info["valkey_version"]), []release{{0x090000, 12}, {0x070200, 11}}
	}

	for _, r := range releases {
		if number >= r.from {
			return r.version
		}
	}
	return 0
}

package server

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/skeindb/skein/internal/base/compat"
)

// Version is the version of Skein that this source becomes, for builds that know no better:
// see Release.
const Version = "0.11.0"

// RedisVersion returns the version that a program of this name reports without a configuration:
// valkey-server and valkey-cli report the one that Valkey does.
func RedisVersion(program string) string {
	if strings.HasPrefix(filepath.Base(program), "valkey-") {
		return compat.ValkeyRedisVersion
	}
	return compat.RedisVersion
}

// release is what `make release` and `make deb` call the version. Only the linker sets it.
var release string

// Release returns the version of this binary: the one that its release was made as, else
// the tag that `go install` fetched, else Version.
func Release() string {
	v, _ := build()
	return v
}

// commit returns the revision that this binary was built from.
func commit() string {
	_, c := build()
	return c
}

func build() (version, commit string) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return identify(release, info)
}

// identify finds out version and commit. released is "" for a build that is no release.
func identify(released string, info *debug.BuildInfo) (version, commit string) {
	version, commit = Version, "00000000"
	if tag, ok := strings.CutPrefix(info.Main.Version, "v"); ok {
		tag, _, _ = strings.Cut(tag, "+") // of a tree with changes
		// A commit without a tag is called v1.2.3-0.20261224120000-0123456789ab.
		rest, rev, _ := cutLast(tag, "-")
		if _, date, ok := cutLast(rest, "-"); ok && len(rev) == 12 && len(date) >= 14 {
			commit = rev[:8]
		} else {
			version = tag
		}
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 8 {
			commit = s.Value[:8]
		}
	}
	if released != "" {
		version = released
	}
	return version, commit
}

func cutLast(s, sep string) (before, after string, ok bool) {
	if i := strings.LastIndex(s, sep); i >= 0 {
		return s[:i], s[i+len(sep):], true
	}
	return s, "", false
}

// VersionLine returns the line that --version prints, in the form that tools parse.
func VersionLine() string {
	return fmt.Sprintf("Redis server v=%s sha=%.8s:0 malloc=skein-%s bits=64 build=%s", RedisVersion(os.Args[0]), commit(), Release(), runtime.Version())
}

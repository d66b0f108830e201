package aof

import (
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
)

// offsets are the places in the replication stream at which an increment begins and ends, as Redis 8
// notes them in the manifest. They are read, and not written.
type offsets struct {
	start, end   int64
	starts, ends bool // it is noted
}

// parseOffsets reads them from a line that parseFileInfo has taken.
func parseOffsets(line string) (o offsets) {
	words, _ := config.SplitArgs(line)
	for ; len(words) > 1; words = words[2:] {
		switch n, err := strconv.ParseUint(words[1], 10, 62); {
		case err != nil:
		case strings.EqualFold(words[0], "startoffset"):
			o.start, o.starts = int64(n), true
		case strings.EqualFold(words[0], "endoffset"):
			o.end, o.ends = int64(n), true
		}
	}
	return o
}

// reached returns the offset behind an increment of size bytes, 0 if it is not known.
func (o offsets) reached(size int64) int64 {
	if o.starts && !o.ends {
		return o.start + size
	}
	return o.end
}

// LoadedOffset returns the replication offset at which the log ends that Open has loaded, 0 if its
// manifest does not say.
func (a *AOF) LoadedOffset() int64 { return a.loadedOffset }

package command

import (
	"slices"
	"strings"
)

// mismatches are the beginnings of the errors that a write causes because of the data it
// finds, although its arguments are valid.
var mismatches = []string{
	"WRONGTYPE ", "NOGROUP ", "BUSYGROUP ", "BUSYKEY ", "INVALIDOBJ ",
	ErrNoSuchKey, ErrIndexRange, ErrOverflow, ErrNaN,
	"ERR hash value is not ",
	"ERR value is NaN or Infinity",
	"ERR resulting score is not a number",
	"ERR One or more scores can't be converted",
	"ERR could not decode requested zset member",
	"ERR The ID specified in XADD is equal or smaller",
	"ERR The ID specified in XSETID is smaller than current",
	"ERR The ID specified in XSETID is smaller than the target",
	"ERR The entries_added specified in XSETID is smaller",
	"ERR The stream has exhausted the last possible ID",
	"ERR The XGROUP subcommand requires the key to exist",
	"ERR Library not found",
	"ERR WRONGTYPE ", "ERR TSDB: the key ", "ERR TSDB: key already exists", "ERR TSDB: Error at upsert", "ERR TSDB: Timestamp is older",
	"TSDB: timestamp must be equal", "ERR TSDB: cannot increment", "ERR TSDB: the source key already", "ERR TSDB: the destination key already",
	"ERR TSDB: compaction rule does not exist", "ERR TSDB: When a series has compactions",
}

// DataMismatch reports whether the error text shows that a command was understood, and failed
// only because of the data it found. Any other error counts as not understood: an option
// of a later version may be taken for an ID or a number, and cause any error about arguments.
func DataMismatch(spec *Spec, text string) bool {
	switch spec.Name {
	case "incr", "decr", "incrby", "decrby":
		if text == ErrNotInteger {
			return true
		}
	case "incrbyfloat":
		if text == ErrNotFloat {
			return true
		}
	case "load", "restore": // of FUNCTION
		if strings.HasSuffix(text, " already exists") {
			return true
		}
	case "eval", "evalsha", "fcall":
		// Before Redis 7 a script was logged as it was sent, even if it ended with an error.
		// The commands that it calls are judged one by one.
		return !strings.HasPrefix(text, "NOSCRIPT ") && !strings.HasPrefix(text, "ERR Error compiling script") &&
			text != "ERR Function not found" && text != ErrNoRoom
	}
	return slices.ContainsFunc(mismatches, func(start string) bool { return strings.HasPrefix(text, start) })
}

package command

import (
	"bytes"
	"strings"
)

// Error replies that several commands share, without the leading dash. The
// text is documented, and clients match on it.
const (
	ErrWrongType     = "WRONGTYPE Operation against a key holding the wrong kind of value"
	ErrSyntax        = "ERR syntax error"
	ErrNotInteger    = "ERR value is not an integer or out of range"
	ErrNotFloat      = "ERR value is not a valid float"
	ErrNoSuchKey     = "ERR no such key"
	ErrIndexRange    = "ERR index out of range"
	ErrOffset        = "ERR offset is out of range"
	ErrOverflow      = "ERR increment or decrement would overflow"
	ErrNaN           = "ERR increment would produce NaN or Infinity"
	ErrTimeout       = "ERR timeout is not a float or out of range"
	ErrTimeoutNeg    = "ERR timeout is negative"
	ErrTooLong       = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
	ErrOutOfRange    = "ERR value is out of range"
	ErrMustPositive  = "ERR value is out of range, must be positive"
	ErrDBIndex       = "ERR DB index is out of range"
	ErrSameObject    = "ERR source and destination objects are the same"
	ErrNoCluster     = "ERR This instance has cluster support disabled"
	ErrBadSlot       = "ERR Invalid or out of range slot"
	ErrCrossSlot     = "CROSSSLOT Keys in request don't hash to the same slot"
	ErrUnblocked     = "UNBLOCKED client unblocked via CLIENT UNBLOCK"
	ErrUnblockedRole = "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
)

// WrongArity is the reply to a wrong number of arguments.
func WrongArity(full string) string {
	return "ERR wrong number of arguments for '" + full + "' command"
}

// InvalidExpire is the reply to an expiry that is out of range.
func InvalidExpire(name string) string {
	return "ERR invalid expire time in '" + name + "' command"
}

// OwnErrorCode reports whether errors of the server itself, not only of scripts, begin with a word.
func OwnErrorCode(word string) bool {
	switch word {
	case "ASK", "BUSY", "BUSYGROUP", "BUSYKEY", "CLUSTERDOWN", "CROSSSLOT", "ERR", "EXECABORT", "INVALIDOBJ", "IOERR", "LOADING",
		"MASTERDOWN", "MISCONF", "MOVED", "NOAUTH", "NOGROUP", "NOMASTERLINK", "NOPERM", "NOPROTO", "NOREPLICAS", "NOSCRIPT", "NOTBUSY",
		"OOM", "READONLY", "REDIRECT", "TRYAGAIN", "UNBLOCKED", "UNKILLABLE", "WRONGPASS", "WRONGTYPE":
		return true
	}
	return false
}

// Clean cuts an argument to n bytes and keeps it on one line.
func Clean(b []byte, n int) string {
	if len(b) > n {
		b = b[:n]
	}
	b = bytes.Clone(b)
	for i, x := range b {
		if x == '\r' || x == '\n' {
			b[i] = ' '
		}
	}
	return string(b)
}

// BadSubcommand returns the reply to a subcommand with too many arguments.
func (c *Ctx) BadSubcommand() string {
	return "ERR unknown subcommand or wrong number of arguments for '" + Clean(c.Arg(1), 128) + "'. Try " +
		strings.ToUpper(c.Spec.Parent.Name) + " HELP."
}

// UnknownCommand is the reply to a command that does not exist.
func UnknownCommand(argv [][]byte) string {
	var args strings.Builder
	for _, a := range argv[1:] {
		if args.Len() >= 128 {
			break
		}
		args.WriteString("'" + Clean(a, 128-args.Len()) + "' ")
	}
	return "ERR unknown command '" + Clean(argv[0], 128) + "', with args beginning with: " + args.String()
}

// ErrUnsharded is the reply to MOVE, COPY and SWAPDB if the keys would change their slots.
const ErrUnsharded = "ERR Keys cannot move to or from an unsharded database"

// ErrDiscarded comes before the reason for which EXEC has run nothing.
const ErrDiscarded = "EXECABORT Transaction discarded because of: "

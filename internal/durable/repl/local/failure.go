package local

import (
	"strings"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/base/stats"
)

// When a sync fails, one side knows why, and the other only sees the connection end. So each side keeps the
// errors that it knows, INFO shows them, and "skein status" chooses.

// Failure is why a replica is not in sync. It is not changed once others can read it.
type Failure struct {
	text     string
	Code     reasons.Code
	Attempts int // that have failed in a row; counted only by the replica
}

// maxFailureText is the length to which the text of an error is cut.
const maxFailureText = 500

// NewFailure describes err in a text that is safe as a line of INFO.
func NewFailure(err error, code reasons.Code) *Failure {
	if disk.IsFull(err) {
		code = reasons.DiskFull
	}
	text := strings.Map(func(r rune) rune {
		if r < ' ' || r == '=' { // clients take a line of INFO with "=" for a list of pairs
			return ' '
		}
		return r
	}, strings.ReplaceAll(err.Error(), "repl: ", ""))
	if len(text) > maxFailureText {
		text = strings.ToValidUTF8(text[:maxFailureText], "") + "..."
	}
	return &Failure{text: text, Code: code, Attempts: 1}
}

// CollectAs adds the failure to INFO, in fields whose names begin with prefix.
func (f *Failure) CollectAs(s *stats.Set, prefix string) {
	s.Text(prefix+"error", f.text)
	if f.Code != reasons.None {
		s.Text(prefix+"error_code", f.Code.String())
	}
}

// Printable returns a client's word in a form that is safe in a log line or an error.
func Printable(s string) string {
	if len(s) > 128 {
		s = s[:128]
	}
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s)
}

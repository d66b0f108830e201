package archive

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/skeindb/skein/internal/base/resp"
)

// Splitter cuts a replication stream or an append-only file into units: single commands, and
// transactions from MULTI to EXEC. The zero value is ready for use.
type Splitter struct {
	// Inspect, if it is set, is called by Next for each command that is not quiet.
	Inspect func(argv [][]byte)

	parser resp.Parser
	argv   [][]byte
	done   int  // bytes of the unfinished unit that are whole commands
	multi  bool // the unfinished unit is a transaction
}

// Next returns the length of the unit at the start of p, or 0 if p ends inside it. In that case
// the next call must pass the same bytes and more. quiet is set for units that change no data.
func (s *Splitter) Next(p []byte) (n int, quiet bool, err error) {
	s.parser.MaxBulk = -1
	for s.done < len(p) {
		if c := p[s.done]; c == '#' { // an annotation in an append-only file
			i := bytes.IndexByte(p[s.done:], '\n')
			if i < 0 {
				break
			}
			s.done, quiet = s.done+i+1, true
		} else if c != '*' {
			return 0, false, fmt.Errorf("found %q where a command should begin", c)
		} else {
			argv, size, err := s.parser.Next(p[s.done:], s.argv[:0])
			s.done += size
			if errors.Is(err, resp.ErrMore) {
				break
			} else if err != nil {
				return 0, false, err
			}
			if s.argv, quiet = argv, IsQuiet(argv); !quiet && s.Inspect != nil {
				s.Inspect(argv)
			}
			s.multi = (s.multi || Is(argv[0], "multi")) && !Is(argv[0], "exec")
		}
		if !s.multi {
			n, s.done = s.done, 0
			return n, quiet, nil
		}
	}
	return 0, false, nil
}

// Commands calls each for the commands in p, which holds whole units. raw is the command as it is in p.
func (s *Splitter) Commands(p []byte, each func(argv [][]byte, raw []byte) error) error {
	s.parser.MaxBulk = -1
	for len(p) > 0 {
		if p[0] == '#' {
			_, p, _ = bytes.Cut(p, []byte("\n"))
			continue
		}
		argv, n, err := s.parser.Next(p, s.argv[:0])
		if err != nil {
			return err
		}
		s.argv = argv
		if err := each(argv, p[:n]); err != nil {
			return err
		}
		p = p[n:]
	}
	return nil
}

// Units calls each for the units of a record, with their times and their offsets in the stream.
func (s *Splitter) Units(r Record, each func(unit []byte, t Time, offset int64) error) error {
	for at, t := 0, r.Time; at < len(r.Commands); t++ {
		n, _, err := s.Next(r.Commands[at:])
		if n == 0 {
			return errors.Join(fmt.Errorf("the log is %w: a record of shard %d does not hold whole commands", ErrDamaged, r.Shard), err)
		}
		if err := each(r.Commands[at:at+n], t, r.Offset+int64(at)); err != nil {
			return err
		}
		at += n
	}
	return nil
}

// Is reports whether word is the given word in any case.
func Is(word []byte, lower string) bool {
	return len(word) == len(lower) && bytes.EqualFold(word, []byte(lower))
}

// IsQuiet reports whether a command in a stream changes neither keys nor functions.
func IsQuiet(argv [][]byte) bool {
	for _, quiet := range [...]string{"ping", "select", "replconf", "publish", "spublish", "cluster", "script"} {
		if Is(argv[0], quiet) {
			return !IsFlushSlot(argv)
		}
	}
	return false
}

// IsFlushSlot reports whether a command is CLUSTER FLUSHSLOT, which Valkey replicates as it is.
func IsFlushSlot(argv [][]byte) bool {
	return len(argv) > 2 && Is(argv[0], "cluster") && Is(argv[1], "flushslot")
}

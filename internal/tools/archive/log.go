package archive

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
)

// Record is a piece of one shard's replication stream. In the log it is
//
//	#shard offset time length\r\n  and that many bytes of commands
//
// The commands are whole units: single commands, and transactions from MULTI to EXEC. Unit i of a
// record, counted from 0, has the time Time+i, so each unit of a shard has a time of its own.
//
// A record without commands marks a failover in which the shard lost everything after Offset.
type Record struct {
	Shard    int
	Offset   int64 // of the stream before Commands
	Time     Time
	Commands []byte
}

// Append appends the record as it is stored.
func (r Record) Append(dst []byte) []byte {
	return append(fmt.Appendf(dst, "#%d %d %d %d\r\n", r.Shard, r.Offset, int64(r.Time), len(r.Commands)), r.Commands...)
}

// ErrStop ends ReadLog early, without an error.
var ErrStop = errors.New("stop reading")

// AppendLog writes records as a file at the end of the log. The file takes the place of the last
// replaced ones, with whose records it must begin. b.To must need no later records.
func (a *Archive) AppendLog(ctx context.Context, b *Backup, records []byte, replaced int) (err error) {
	kept, l := len(b.Logs)-replaced, LogFile{Start: b.LogEnd, First: Forever}
	if replaced > 0 {
		l.Start = b.Logs[kept].Start
	}
	err = readRecords(bufio.NewReader(bytes.NewReader(records)), func(r Record) error {
		l.First = min(l.First, r.Time)
		return nil
	})
	if err != nil {
		return err
	}
	fields := fmt.Sprintf(".%d.%s.%s.%d", l.Start+int64(len(records)), b.Writer, b.Shape(), int64(b.To))
	if l.File, err = a.WriteBytes(ctx, b.Place(), stemAt(kindLog, l.Start), fields, records); err == nil {
		b.Logs, b.LogEnd = append(b.Logs[:kept], l), l.End()
	}
	return err
}

// ReadLog passes the records from a position of the log up to its end to each, which must not keep
// them. It skips files that have no record earlier than before. A damaged file is reported after its
// records have been passed on.
func (a *Archive) ReadLog(ctx context.Context, b *Backup, from int64, before Time, each func(Record) error) error {
	for listing := b; ; {
		var missing LogFile
		w := logWalk{a: a, b: listing, at: from, end: b.LogEnd, before: before}
		w.visit = func(f LogFile) error {
			err := a.Read(ctx, b.ID, f.File, func(r io.Reader) error {
				if _, err := io.CopyN(io.Discard, r, w.at-f.Start); err != nil {
					return err
				}
				return readRecords(bufio.NewReader(io.LimitReader(r, min(f.End(), b.LogEnd)-w.at)), each)
			})
			if errors.Is(err, fs.ErrNotExist) {
				missing = f
			}
			if IsLost(err) && f.First > b.From {
				return fmt.Errorf("%w; times up to %s do not need that file", err, f.First)
			}
			return err
		}
		err := w.run(ctx)
		if errors.Is(err, ErrStop) {
			return nil
		} else if !slices.Contains(listing.Logs, missing) {
			return err
		}
		now, loadErr := a.Load(ctx, b.ID) // a running backup merges its small files
		if loadErr != nil || slices.Contains(now.Logs, missing) || now.writerAt(b.LogEnd-1) != b.writerAt(b.LogEnd-1) {
			return err
		}
		listing, from = now, w.at
	}
}

func readRecords(r *bufio.Reader, each func(Record) error) error {
	var commands bytes.Buffer
	for {
		line, err := r.ReadSlice('\n')
		if err == io.EOF && len(line) == 0 {
			return nil
		} else if err != nil {
			return fmt.Errorf("read a record of the log: %w", err)
		}
		var n [4]int64
		words := bytes.Fields(line[1:])
		ok := line[0] == '#' && len(words) == len(n)
		for i := 0; ok && i < len(n); i++ {
			n[i], err = strconv.ParseInt(string(words[i]), 10, 64)
			ok = err == nil && n[i] >= 0
		}
		if !ok {
			return fmt.Errorf("the log is %w: a record begins with %.40q", ErrDamaged, line)
		}
		commands.Reset()
		if _, err := io.CopyN(&commands, r, n[3]); err != nil {
			return fmt.Errorf("read a record of the log: %w", err)
		}
		if err := each(Record{int(n[0]), n[1], Time(n[2]), commands.Bytes()}); err != nil {
			return err
		}
	}
}

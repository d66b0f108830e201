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
	"sort"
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

// ReadLog passes the records from a position of the log up to its end to each, which must not keep
// them. A damaged file is reported after its records have been passed on.
func (a *Archive) ReadLog(ctx context.Context, b *Backup, from int64, each func(Record) error) error {
	logs := b.Logs
	for from < b.LogEnd {
		i := sort.Search(len(logs), func(i int) bool { return logs[i].Start+logs[i].RawSize > from })
		if i == len(logs) || logs[i].Start > from {
			return fmt.Errorf("backup %s has no log at position %d; it may have been pruned meanwhile", b.ID, from)
		}
		f := logs[i]
		end := min(f.Start+f.RawSize, b.LogEnd)
		err := a.Read(ctx, b.ID, f.File, func(r io.Reader) error {
			if _, err := io.CopyN(io.Discard, r, from-f.Start); err != nil {
				return err
			}
			return readRecords(bufio.NewReader(io.LimitReader(r, end-from)), each)
		})
		if errors.Is(err, fs.ErrNotExist) { // a running backup merges its small files
			if now, loadErr := a.Load(ctx, b.ID); loadErr == nil && !slices.Contains(now.Logs, f) {
				logs = now.Logs
				continue
			}
		}
		if errors.Is(err, ErrStop) {
			return nil
		} else if err != nil {
			return err
		}
		from = end
	}
	return nil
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

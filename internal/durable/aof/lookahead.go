package aof

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"sync"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// A restarted primary waits for a replica that is loading newer files. An RDB file begins with its position,
// but a log has it at its end. So a replica also reads its log without running it, which is much faster.
// The result is what the log claims, unverified: it only decides how long the primary waits.

// lookAhead reports the position of the files to Progress, in the background. Call stop before the load ends.
func (a *AOF) lookAhead(files []FileInfo) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		s := positionScanner{ctx: ctx, report: a.o.Data.Progress.SetLastChange}
		for _, info := range files {
			if err := s.file(a.o.FS, a.at(info.Name)); err != nil {
				return // the load itself reports what is wrong with a file
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// positionScanner follows the annotations of a log.
type positionScanner struct {
	ctx    context.Context
	report func(changelog.Point)
	claim  verifier
}

// reportEvery is the number of records between two reports.
const reportEvery = 4096

func (s *positionScanner) file(fsys disk.FS, path string) error {
	f, err := disk.Open(fsys, path)
	if err != nil {
		return err
	}
	defer f.Close()
	defer s.reportClaim()
	switch asRDB, err := isRDB(f); {
	case err != nil:
		return err
	case asRDB:
		size, err := fsys.Stat(path)
		if err != nil {
			return err
		}
		return s.trailer(f, size)
	}
	records := bufio.NewScanner(f)
	records.Buffer(make([]byte, readSize), math.MaxInt)
	records.Split(splitRecords)
	for n := 1; records.Scan() && s.ctx.Err() == nil; n++ {
		if record := records.Bytes(); record[0] == '*' {
			s.claim.command(record, false, true, 0)
		} else {
			s.claim.annotation(record)
		}
		if n%reportEvery == 0 {
			s.reportClaim()
		}
	}
	return errors.Join(records.Err(), s.ctx.Err())
}

// trailer reads the position of an RDB base from the field after its keys, if it has one.
func (s *positionScanner) trailer(f io.ReaderAt, size int64) error {
	const longest = 512
	tail, err := io.ReadAll(io.NewSectionReader(f, max(size-longest, 0), longest))
	if err != nil {
		return err
	}
	empty := rdb.AppendAux(nil, baseAux, "")
	at := bytes.LastIndex(tail, empty[:len(empty)-1])
	if at < 0 {
		return nil
	}
	r := rdb.NewReader(io.MultiReader(io.NewSectionReader(f, 0, rdb.HeaderLen), bytes.NewReader(tail[at:])))
	if _, err := r.Next(); err != nil {
		return err
	}
	_, value := r.Aux()
	s.claim.base(string(value))
	return nil
}

func (s *positionScanner) reportClaim() {
	if s.claim.at.State == changelog.Known {
		s.report(changelog.Point{ID: s.claim.at.ID, Offset: s.claim.changed})
	}
}

// splitRecords is a bufio.SplitFunc. It leaves out a last record that is cut off.
func splitRecords(data []byte, _ bool) (advance int, record []byte, err error) {
	n, err := nextRecord(data)
	if errors.Is(err, errMore) {
		return 0, nil, nil
	} else if err != nil {
		return 0, nil, err
	}
	return n, data[:n], nil
}

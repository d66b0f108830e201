package server

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"strconv"
	"sync"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/durable/aof"
)

// syncMark is the file nodes.conf.synced. With safe writes and appendfsync always, it records
// how far the AOF was synced, before the writes up to there are confirmed. A node that finds a
// shorter AOF at its next start thus knows that it has lost acknowledged writes, even if all
// other copies are gone. The file has one line of decimal numbers, each of fixed width:
//
//	<life of the data> <number of the last increment> <its size> <CRC-32 of the text before>
//
// The line is overwritten after each fsync of the AOF, and is never synced itself. It is therefore
// exact after a crash of the process, and may be older, or missing, after a power failure.
type syncMark struct {
	fs   disk.FS
	path string

	mu      sync.Mutex
	f       disk.File // nil until the first write
	line    []byte
	failing bool
	closed  bool
}

// Widths of the numbers in the line.
const (
	markDigits    = 20
	markSumDigits = 10
)

func appendMark(dst []byte, life uint64, end aof.End) []byte {
	for _, n := range [...]uint64{life, uint64(end.Seq), uint64(end.Size)} {
		dst = append(appendPadded(dst, n, markDigits), ' ')
	}
	return append(appendPadded(dst, uint64(crc32.ChecksumIEEE(dst)), markSumDigits), '\n')
}

func appendPadded(dst []byte, n uint64, width int) []byte {
	var buf [markDigits]byte
	digits := strconv.AppendUint(buf[:0], n, 10)
	for range width - len(digits) {
		dst = append(dst, '0')
	}
	return append(dst, digits...)
}

func parseMark(text []byte) (life uint64, end aof.End, ok bool) {
	_, err := fmt.Sscanf(string(text), "%d %d %d", &life, &end.Seq, &end.Size)
	return life, end, err == nil && string(appendMark(nil, life, end)) == string(text)
}

// read returns the recorded life and end. life is 0 if there is no file.
func (m *syncMark) read() (life uint64, end aof.End, err error) {
	text, err := disk.ReadFile(m.fs, m.path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, end, nil
	}
	if err != nil {
		return 0, end, err
	}
	life, end, ok := parseMark(text)
	if !ok {
		return 0, end, fmt.Errorf("%s is damaged", m.path)
	}
	return life, end, nil
}

// write records an end. It returns only the first error of a series.
func (m *syncMark) write(life uint64, end aof.End) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	m.line = appendMark(m.line[:0], life, end)
	err := m.overwrite()
	repeated := m.failing
	if m.failing = err != nil; repeated {
		return nil
	}
	return err
}

func (m *syncMark) overwrite() error {
	if m.f == nil {
		f, err := m.fs.OpenFile(m.path, os.O_WRONLY|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		if err := f.Truncate(int64(len(m.line))); err != nil { // keeps an earlier line until it is replaced
			f.Close()
			return err
		}
		m.f = f
	}
	if _, err := m.f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	_, err := m.f.Write(m.line)
	return err
}

// close ends all writing.
func (m *syncMark) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.f != nil {
		m.f.Close()
	}
	m.f, m.closed = nil, true
}

// checkSyncMark finds out, before the AOF is loaded, whether it has lost writes that were synced.
func (s *Server) checkSyncMark() {
	if s.bus == nil || !s.Config.ClusterSafeWrites.Get() {
		return
	}
	life, synced, err := s.syncMark.read()
	if err != nil {
		s.Log.Warn("Cannot check whether the append-only file has all writes that were synced", "err", err)
		return
	}
	if found := s.aof.EndOnDisk(); life != 0 && found.Before(synced) {
		s.safeFiles.truncated.Store(life)
	}
}

// writeSyncMark is aof.Options.Durable. The record of a loss stays until nodes.conf has another life.
func (s *Server) writeSyncMark(end aof.End) {
	if s.bus == nil || !s.alwaysSynced() {
		return
	}
	life := s.bus.View().Safe.Life
	if life == 0 || life == s.safeFiles.truncated.Load() {
		return
	}
	if err := s.syncMark.write(life, end); err != nil {
		s.Log.Warn("Cannot record how far the append-only file is synced. Later damage to its end may go unnoticed", "err", err)
	}
}

package aof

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
)

// SyncMark is the file nodes.conf.synced. With safe writes and appendfsync always, it records
// how far the AOF was synced, before the writes up to there are confirmed. A node that finds a
// shorter AOF at its next start thus knows that it has lost acknowledged writes, even if all
// other copies are gone. The file has one line of decimal numbers, each of fixed width:
//
//	<incarnation ID> <number of the last increment> <its size> <CRC-32 of the text before>
//
// The line is overwritten after each fsync of the AOF, and is never synced itself. It is therefore
// exact after a crash of the process, and may be older, or missing, after a power failure.
type SyncMark struct {
	FS   disk.FS
	Path string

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

func appendMark(dst []byte, incarnation uint64, end End) []byte {
	for _, n := range [...]uint64{incarnation, uint64(end.Seq), uint64(end.Size)} {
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

func parseMark(text []byte) (incarnation uint64, end End, ok bool) {
	_, err := fmt.Sscanf(string(text), "%d %d %d", &incarnation, &end.Seq, &end.Size)
	return incarnation, end, err == nil && string(appendMark(nil, incarnation, end)) == string(text)
}

// Read returns the recorded incarnation and end. incarnation is 0 if there is no file.
func (m *SyncMark) Read() (incarnation uint64, end End, err error) {
	text, err := disk.ReadFile(m.FS, m.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, end, nil
	}
	if err != nil {
		return 0, end, err
	}
	incarnation, end, ok := parseMark(text)
	if !ok {
		return 0, end, fmt.Errorf("%s is damaged", m.Path)
	}
	return incarnation, end, nil
}

// Write records an end. It returns only the first error of a series.
func (m *SyncMark) Write(incarnation uint64, end End) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	m.line = appendMark(m.line[:0], incarnation, end)
	err := m.overwrite()
	repeated := m.failing
	if m.failing = err != nil; repeated {
		return nil
	}
	return err
}

func (m *SyncMark) overwrite() error {
	if m.f == nil {
		f, err := m.FS.OpenFile(m.Path, os.O_WRONLY|os.O_CREATE, 0o644)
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

// Close ends all writing.
func (m *SyncMark) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.f != nil {
		m.f.Close()
	}
	m.f, m.closed = nil, true
}

// Remove ends all writing and deletes the file.
func (m *SyncMark) Remove() {
	m.Close()
	m.FS.Remove(m.Path)
}

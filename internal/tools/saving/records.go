package saving

import (
	"bytes"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/tools/keysize"
)

// Settings says which of the two settings for compression a node has switched on.
type Settings struct{ Strings, Idle bool }

// Any reports whether one of them is on.
func (s Settings) Any() bool { return s.Strings || s.Idle }

// IsShort reports whether a key that takes some memory is small enough for compress-idle-after.
func IsShort(name []byte, memory int64) bool { return memory <= PlainSize(name, store.MaxCompressible) }

// IsLongEnough reports whether a key that takes some memory can have a value that is long enough to be compressed.
func IsLongEnough(name []byte, memory int64) bool { return memory >= int64(len(name))+compress.MinLen }

// ReadRecords is Read for keys of any type. It builds each value as a server with the same settings holds it.
func (s *Sample) ReadRecords(conn *client.Conn, limit time.Duration) error {
	if len(s.keys) == 0 {
		return nil
	}
	settings, err := conn.Ask(limit, "CONFIG", "GET", "*-max-listpack-*", "set-max-intset-entries")
	if err != nil && !client.Refused(err) { // or else the defaults
		return err
	}
	scale, err := keysize.NewScale(settings.Fields())
	if err != nil {
		return err
	}
	defer scale.Close()

	if err := s.read(conn, limit, func(name string) []string { return []string{"DUMP", name} }); err != nil {
		return err
	}
	for i := range s.keys {
		k := &s.keys[i]
		_, k.plain, _ = scale.Measure([]byte(k.name), k.value, 0) // a value that cannot be built is not compressible, and saves nothing
		value, _ := scale.Compressible()
		k.value = bytes.Clone(value)
	}
	return nil
}

// Growth returns the share by which the keys that ReadRecords has read would grow without compression.
func (s *Sample) Growth() float64 {
	var now, growth int64
	for _, k := range s.keys {
		now, growth = now+k.memory, growth+max(k.plain-k.memory, 0)
	}
	return float64(growth) / float64(max(now, 1))
}

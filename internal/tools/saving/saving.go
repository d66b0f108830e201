// Package saving estimates from a sample how much memory string-compression and compress-idle-after would save. It
// runs the server's own compressor.
package saving

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/mem"
)

// Sample is a random choice of the strings of one database, or of its other keys. The zero value is empty.
type Sample struct {
	keys   []key
	bytes  int64   // memory of keys
	cutoff float64 // the lowest rank that was dropped; 0: none yet

	count, memory float64 // of all keys that the sample stands for
	shortMemory   float64 // of those that are small enough for compress-idle-after
}

type key struct {
	name   string
	value  []byte
	memory int64
	plain  int64   // the memory without compression, after ReadRecords
	rank   float64 // the sample has the keys with the lowest ranks
}

const (
	maxKeys  = 4000
	maxBytes = 4 << 20
	// keyOverhead is about what MEMORY USAGE counts for a key besides its name and value.
	keyOverhead = 24
)

// PlainSize returns about the memory of a key with an uncompressed string of some length.
func PlainSize(name []byte, length int64) int64 {
	return int64(len(name)) + length + length/32 + keyOverhead // size classes waste up to a sixteenth
}

// Add offers a key that takes some memory now, and stands for weight keys. value is nil if Read or ReadRecords is to
// fetch it. Add returns false if the key is too small or too large to be compressed.
func (s *Sample) Add(name, value []byte, memory int64, weight float64) bool {
	if !IsLongEnough(name, memory) || memory > PlainSize(name, compress.MaxLen) {
		return false
	}
	s.count += weight
	s.memory += weight * float64(memory)
	if IsShort(name, memory) {
		s.shortMemory += weight * float64(memory)
	}
	rank := rand.ExpFloat64() / weight
	if s.cutoff != 0 && rank >= s.cutoff {
		return true
	}
	at, _ := slices.BinarySearchFunc(s.keys, rank, func(k key, rank float64) int { return cmp.Compare(k.rank, rank) })
	s.keys = slices.Insert(s.keys, at, key{string(name), bytes.Clone(value), memory, 0, rank})
	s.bytes += memory
	for n := len(s.keys); n > maxKeys || s.bytes > maxBytes; n-- {
		s.bytes -= s.keys[n-1].memory
		s.cutoff = s.keys[n-1].rank
		s.keys = slices.Delete(s.keys, n-1, n)
	}
	return true
}

// Memory returns the present memory of the keys that Add has accepted, with their weights.
func (s *Sample) Memory() float64 { return s.memory }

// ShortShare returns the share of Memory that is in values which compress-idle-after takes.
func (s *Sample) ShortShare() float64 { return s.shortMemory / max(s.memory, 1) }

// Read fetches the sampled strings from the database that conn has selected. That does not count as a use of
// the keys, if the user may run CLIENT NO-TOUCH. Keys that have gone or changed their type are left out.
func (s *Sample) Read(conn *client.Conn, limit time.Duration) error {
	return s.read(conn, limit, func(name string) []string { return []string{"GETRANGE", name, "0", strconv.Itoa(compress.MaxLen)} })
}

func (s *Sample) read(conn *client.Conn, limit time.Duration, command func(name string) []string) error {
	var read []key
	size := 0
	for batch := range slices.Chunk(s.keys, 32) {
		commands := [][]string{{"CLIENT", "NO-TOUCH", "ON"}}
		for _, k := range batch {
			commands = append(commands, command(k.name))
		}
		replies, err := conn.Pipeline(limit, commands)
		if err != nil {
			return err
		}
		for i, v := range replies[1:] {
			if err := v.Err(); err != nil && !client.HasCode(err, "MOVED", "ASK", "WRONGTYPE") {
				return err
			} else if err == nil && len(v.Str) > 0 {
				batch[i].value = v.Str
				read = append(read, batch[i])
				size += len(v.Str)
			}
		}
		if size > maxBytes { // the values were compressed already
			break
		}
	}
	s.keys = read
	return nil
}

// Share returns the share of Memory that compression saves. It makes dictionaries from one half of the sample, and
// measures the other half.
func (s *Sample) Share() (float64, error) {
	if len(s.keys) == 0 {
		return 0, nil
	}
	heap, err := mem.New(mem.Options{Reserve: 16 << 20, Shards: 1, SmallPages: true, Unwatched: true})
	if err != nil {
		return 0, err
	}
	defer heap.Close()
	set := compress.NewSet(heap)
	set.SetEnabled(true)
	c := set.NewCompressor(func() int { return int(s.count) })

	training, measured := s.keys[:len(s.keys)/2], s.keys[len(s.keys)/2:]
	const passes = 4 // a small sample is not enough to find several kinds
	for i := range passes * len(training) {
		n := i % len(training)
		c.Compress(training[n].value, uint64(n)).Release()
	}
	set.SetEnabled(false) // which ends the learning

	var before, saved int64
	for _, k := range measured {
		before += k.memory
		if b := c.Compress(k.value, 0); b != nil {
			saved += k.memory - int64(heap.SizeFor(len(k.name)+len(b.Bytes)+keyOverhead))
			b.Release()
		}
	}
	return max(float64(saved)/float64(before)-float64(set.Stats().Memory)/s.memory, 0), nil
}

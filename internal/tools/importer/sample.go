package importer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/keysize"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// A sample of a database ends at this many keys or bytes.
const sampleKeys, sampleBytes = 500, 8 << 20

// sampled estimates the memory that a database of one shard will take.
type sampled struct {
	db      int
	into    *transfer.Database
	names   map[string]bool // that have been measured
	bytes   int64           // the estimate
	partial bool            // there are other keys
}

func (s *sampled) add(name string, size keysize.Size) {
	s.into.AddKey(int(hashslot.Slot([]byte(name))), size)
	s.bytes += size.Memory
}

// addMissedKeys looks for the large keys that the samples have missed. It does without them if MEMORY USAGE is refused.
// The samples may stand for some of those keys already, so they add only as much memory as is still unexplained.
func addMissedKeys(l *link, info map[string]string, samples []*sampled) error {
	const largeBytes = 1 << 20 // also the size from which no value moves to a disk
	unexplained := dataset.MemoryOf(info).Data
	isPeer := unexplained == 0
	if isPeer {
		unexplained = client.Number(info, "used_memory_dataset")
	}
	for _, s := range samples {
		unexplained -= s.bytes
	}

	for _, s := range samples {
		if !s.partial {
			continue
		}
		ask := func(args ...string) resp.Reply {
			v, _ := l.in(s.db)(args...) // the next scan notices a broken connection
			return v
		}
		err := scan(l, s.db, func(names []string) error {
			commands := make([][]string, len(names))
			for i, name := range names {
				commands[i] = keysize.UsageCommand(name)
			}
			missed := map[string]int64{}
			err := l.run(s.db, commands, func(i int, size resp.Reply) {
				if size.Int > largeBytes && !s.names[names[i]] {
					s.names[names[i]], missed[names[i]] = true, size.Int
				}
			})
			if err != nil {
				return err
			}
			for name, memory := range missed {
				slot, size := int(hashslot.Slot([]byte(name))), keysize.Guess(name, memory, isPeer, ask)
				added := min(size.Memory, max(unexplained, 0))
				s.into.NoteSize(slot, size)
				s.into.Bytes[slot] += added
				s.into.UnmovableBytes += added
				unexplained -= added
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// take measures some of the n keys of a database, and estimates the others. It errs on the low side, so that
// a few large keys do not make an import seem impossible.
func (s *sampled) take(l *link, n int64, scale *keysize.Scale) error {
	db, d := s.db, s.into
	var sizes, unmovable []int64
	var texts []sampledValue
	read := 0
	err := scan(l, db, func(names []string) error {
		for _, name := range names {
			v, err := l.in(db)("DUMP", name)
			if slotHasMoved(err) {
				return fmt.Errorf("%s: DUMP: %w", l.RemoteAddr(), err)
			} else if err != nil {
				return fmt.Errorf("%s: DUMP: %v", l.RemoteAddr(), err)
			}
			size := int64(len(name) + len(v.Str))
			if scale != nil {
				_, size, _ = scale.Measure([]byte(name), v.Str, 0) // 0 if the key has gone
				unmovable = append(unmovable, min(scale.Unmovable(), size))
				if text, isString := scale.Compressible(); len(text) > 0 {
					texts = append(texts, sampledValue{[]byte(name), slices.Clone(text), size, isString})
				}
			}
			s.names[name] = true
			s.add(name, keysize.Size{Memory: size, Request: int64(len(v.Str)), Unpacked: scale.Passing()})
			sizes, read = append(sizes, size), read+len(v.Str)
			if len(sizes) == sampleKeys || read > sampleBytes {
				return errEnough
			}
		}
		return nil
	})
	d.UnmovableBytes += estimateSum(unmovable, n)
	if !errors.Is(err, errEnough) {
		addCompressible(d, texts, nil, 0)
		return err
	}
	slices.Sort(sizes)
	typical, others := sizes[:len(sizes)*98/100], float64(max(n-int64(len(sizes)), 0))/float64(len(sizes))
	addCompressible(d, texts, sizes[len(typical):], others)
	var sum float64
	for _, size := range typical {
		sum += float64(size)
	}
	perSlot := sum * others / hashslot.Count
	s.bytes, s.partial = s.bytes+int64(sum*others), true
	for slot := range hashslot.Count {
		d.Bytes[slot] += int64(perSlot)
	}
	return nil
}

// estimateSum returns the sum of n numbers from a sample, whose largest stand only for themselves.
func estimateSum(sample []int64, n int64) (sum int64) {
	slices.Sort(sample)
	others := float64(max(n-int64(len(sample)), 0)) / float64(max(len(sample), 1))
	for i, x := range sample {
		sum += x
		if i < len(sample)*98/100 {
			sum += int64(others * float64(x))
		}
	}
	return sum
}

type sampledValue struct {
	name, value []byte
	size        int64
	isString    bool
}

// addCompressible tells d of sampled values. Each also stands for some others, apart from one for each of the largest sizes.
func addCompressible(d *transfer.Database, texts []sampledValue, largest []int64, others float64) {
	for _, s := range texts {
		weight := 1 + others
		if i := slices.Index(largest, s.size); i >= 0 {
			weight, largest = 1, slices.Delete(largest, i, i+1)
		}
		d.AddCompressible(int(hashslot.Slot(s.name)), s.name, s.value, s.isString, s.size, weight)
	}
}

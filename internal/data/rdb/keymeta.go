package rdb

import (
	"encoding/binary"
	"fmt"
)

// A Redis module can attach metadata to a key. It comes after the key's expiry and before its type:
//
//	| opKeyMeta | len(classes) | for each: spec u32 LE, module items up to their end mark |
//	spec = | name, 4 characters of 6 bits | version 5 bits | flags 3 bits |

// metaDispensable is the flag with which a module allows a server to drop its metadata.
const metaDispensable = 1

// skipKeyMeta skips what follows opKeyMeta. Metadata that is not dispensable is an error, unless
// dropAll is set.
func (s *source) skipKeyMeta(dropAll bool) {
	s.what = "key metadata"
	for n := s.length(); n > 0 && s.err == nil; n-- {
		p := s.take(4)
		if p == nil {
			return
		}
		if spec := binary.LittleEndian.Uint32(p); spec&metaDispensable == 0 && !dropAll {
			var name [4]byte
			for i := range name {
				name[i] = moduleLetters[spec>>(26-6*i)&63]
			}
			s.fail(fmt.Errorf("%w: a key has metadata of class %s; rdb-module-data skip loads the key without it", ErrModuleData, name[:]))
		}
		s.skipModule()
	}
}

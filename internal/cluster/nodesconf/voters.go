package nodesconf

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/cluster/model"
)

// appendVoterSet writes a variable with a voter set, unless its version is 0:
//
//	name version[:id[,id ...]]
func appendVoterSet(b []byte, name string, s model.VoterSet) []byte {
	if s.Version == 0 {
		return b
	}
	b = strconv.AppendUint(append(b, name...), s.Version, 10)
	for i, id := range s.List {
		b = append(append(b, ":,"[min(i, 1)]), id[:]...)
	}
	return b
}

func parseVoterSet(text string) (s model.VoterSet, err error) {
	version, list, listed := strings.Cut(text, ":")
	s.Version, err = confUint(version, math.MaxUint64)
	if listed {
		for word := range strings.SplitSeq(list, ",") {
			id, _ := model.ParseID(word)
			s.List = append(s.List, id)
		}
	}
	if err != nil || !s.Valid() {
		return s, fmt.Errorf("%q is not a valid voter set", text)
	}
	return s, nil
}

package nodesconf

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/cluster/model"
)

// appendMarks writes a variable with slots and their nodes, unless there are none:
//
//	name slot:id[,slot:id ...]
func appendMarks(b []byte, name string, marks []model.SlotMark) []byte {
	before := name
	for _, m := range marks {
		b = strconv.AppendUint(append(b, before...), uint64(m.Slot), 10)
		b, before = append(append(b, ':'), m.Node[:]...), ","
	}
	return b
}

func parseMarks(text string) (marks []model.SlotMark, err error) {
	for item := range strings.SplitSeq(text, ",") {
		number, name, _ := strings.Cut(item, ":")
		slot, err := confUint(number, model.SlotCount-1)
		id, ok := model.ParseID(name)
		if err != nil || !ok {
			return nil, fmt.Errorf("%q is not a slot with a node ID", item)
		}
		marks = append(marks, model.SlotMark{Slot: uint16(slot), Node: id})
	}
	return marks, nil
}

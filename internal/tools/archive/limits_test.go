package archive

import (
	"bufio"
	"bytes"
	"reflect"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestLogKeepsRecordsOfEveryLengthAndOffset(t *testing.T) {
	var log []byte
	var want []Record
	numbers := testvalues.Integers()
	for i, n := range testvalues.Lengths() {
		at := max(numbers[i%len(numbers)], 0)
		r := Record{Shard: i, Offset: at / 2, Time: Time(at / 2), Commands: resp.AppendCommandStrings(nil, "SET", "key", testvalues.Letters(n))}
		log, want = r.Append(log), append(want, r)
	}

	var s Splitter
	err := readRecords(bufio.NewReader(bytes.NewReader(log)), func(r Record) error {
		if !reflect.DeepEqual(r, want[0]) {
			t.Fatalf("the record of %d bytes at %d has changed", len(want[0].Commands), want[0].Offset)
		}
		want = want[1:]
		return s.Commands(r.Commands, func(argv [][]byte, _ []byte) error {
			if !bytes.Equal(resp.AppendCommand(nil, argv...), r.Commands) {
				t.Errorf("a command of %d bytes is split wrongly", len(r.Commands))
			}
			return nil
		})
	})
	if err != nil || len(want) > 0 {
		t.Errorf("%d records are missing (%v)", len(want), err)
	}
}

package types

import (
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
)

// The harnesses of these subtests keep every record compressed, and panic if an expanded copy is changed.
func TestWithEveryRecordCompressed(t *testing.T) {
	for _, test := range []func(*testing.T){
		TestDialogues, TestEffectsRebuildTheData, TestValuesUnderChangingSettings, TestHashModel, TestSetModel, TestBitfieldModel,
		TestFieldsDueManyAtOnce, TestMoveAndCopyKeepTheValue,
	} {
		name := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		t.Run(name[strings.LastIndex(name, ".")+1:], test)
	}
}

// The keys take 80 MB when they are expanded, and the heap has 64.
func TestWriteToManyCompressedKeysNeedsRoomForThem(t *testing.T) {
	w := newHarness(t)
	command.ClaimArguments(w.table.Commands())
	w.st.SetIdleAfter(1)
	var keys []string
	for i := range 5000 {
		keys = append(keys, strconv.Itoa(i))
		w.do("SET", keys[i], strings.Repeat("text", 4000))
	}

	if got := w.ask(append([]string{"BITOP", "OR", "sum"}, keys...)); got.Text() != command.ErrNoRoom {
		t.Errorf("BITOP replies %v", got)
	}
	if got := w.ask(append([]string{"DEL"}, keys...)); got.Int != int64(len(keys)) {
		t.Errorf("DEL replies %v", got)
	}
}

func TestWithEveryRecordCompressedOnDisk(t *testing.T) { TestWithEveryRecordCompressed(t) }

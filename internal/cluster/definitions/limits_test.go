package definitions

import (
	"maps"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestFilesAndMessagesKeepEveryLengthAndVersion(t *testing.T) {
	rows, versions := Table{}, testvalues.Integers()
	for i, n := range testvalues.Lengths() {
		rows.Put("user", "u"+testvalues.Letters(n), Entry{Count: max(uint64(versions[i%len(versions)])/4, 1), Node: "n+", Text: string(testvalues.Random(n, n))})
	}
	n := &node{w: new(world), files: map[string]string{}}
	f := file{files: n}
	check := func(what string, got Table, err error) {
		if err != nil || !maps.Equal(got["user"], rows["user"]) {
			t.Errorf("%s has %d of %d entries, or some have changed (%v)", what, len(got["user"]), len(rows["user"]), err)
		}
	}

	got, err := Parse(rows.String())
	check("a message", got, err)
	f.replace(Table{})
	f.append(rows)
	got, err = decodeFile(n.files[fileSuffix], n.files[logSuffix])
	check("the log", got, err)
	f.replace(rows)
	got, err = decodeFile(n.files[fileSuffix], "")
	check("the snapshot", got, err)
}

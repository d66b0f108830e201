package resp

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestEveryIntegerIsWrittenAsFmtWritesIt(t *testing.T) {
	for _, text := range testvalues.NumberTexts() {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			continue
		}
		digits := fmt.Sprint(n)
		if got, want := string(AppendBulkInt(nil, n)), fmt.Sprintf("$%d\r\n%s\r\n", len(digits), digits); got != want {
			t.Errorf("AppendBulkInt(%d) = %q", n, got)
		}
		encoded := AppendHeader(nil, Integer, n)
		reply, err := NewReader(bytes.NewReader(encoded)).Next()
		if string(encoded) != ":"+digits+"\r\n" || err != nil || reply.Int != n {
			t.Errorf("%d is written as %q, and read as %d (%v)", n, encoded, reply.Int, err)
		}
	}
}

func TestCommandsOfEveryLengthAndCountAreParsed(t *testing.T) {
	var commands [][]string
	for _, n := range testvalues.Lengths() {
		commands = append(commands, []string{"SET", testvalues.Letters(n), "after"})
	}
	for _, n := range slices.Concat(testvalues.Counts(), testvalues.HugeCounts()) {
		commands = append(commands, slices.Repeat([]string{"word"}, n))
	}
	for _, want := range commands {
		encoded := AppendCommandStrings(nil, want...)
		got, n, err := (&Parser{MaxBulk: -1}).Next(encoded, nil)
		same := slices.EqualFunc(got, want, func(a []byte, b string) bool { return string(a) == b })
		if err != nil || n != len(encoded) || !same || !bytes.Equal(AppendCommand(nil, got...), encoded) {
			t.Errorf("a command of %d arguments in %d bytes has changed (%v)", len(want), len(encoded), err)
		}
	}
}

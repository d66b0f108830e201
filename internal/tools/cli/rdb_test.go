package cli

import (
	"strings"
	"testing"
	"testing/iotest"

	"github.com/skeindb/skein/internal/base/resp"
)

func TestCopySnapshot(t *testing.T) {
	mark := strings.Repeat("m", 39) + "!"
	for stream, complete := range map[string]bool{
		"\n\n$4\r\ndatamore":                       true,
		"\n$EOF:" + mark + "\r\ndata" + mark + "*": true,
		"$5\r\ndata":                               false,
		"$EOF:" + mark + "\r\ndata" + mark[:39]:    false,
		"-NOPERM no\r\n":                           false,
	} {
		var got strings.Builder
		_, err := copySnapshot(&got, resp.NewReader(iotest.OneByteReader(strings.NewReader(stream))))
		if complete != (err == nil) || complete && got.String() != "data" {
			t.Errorf("%q: copied %q, %v", stream, got.String(), err)
		}
	}
}

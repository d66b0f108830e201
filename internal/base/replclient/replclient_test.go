package replclient

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func primary(sends io.Reader) Conn {
	return struct {
		*bufio.Reader
		io.Writer
	}{bufio.NewReader(sends), io.Discard}
}

// A snapshot ends exactly where the stream begins, however the bytes arrive. One that is cut short is an error.
func FuzzSnapshot(f *testing.F) {
	mark := strings.Repeat("m", markLen-1) + "!"
	for _, data := range []string{"", "data", mark[:markLen-1], strings.Repeat("m", 4040)} {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data string) {
		read := func(c Conn) (string, error) {
			s, err := OpenSnapshot(c)
			if err != nil {
				return "", err
			}
			got, err := io.ReadAll(s)
			return string(got), err
		}
		read(primary(strings.NewReader(data))) // must not panic
		data = strings.ReplaceAll(data, "!", "")
		for _, sent := range []string{fmt.Sprintf("\n\n$%d\r\n%s", len(data), data), "\n$EOF:" + mark + "\r\n" + data + mark} {
			for _, pace := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader} {
				c := primary(pace(strings.NewReader(sent + "stream")))
				got, err := read(c)
				if rest, _ := io.ReadAll(c); got != data || err != nil || string(rest) != "stream" {
					t.Errorf("%q: got %q, %v, and then %q", sent, got, err, rest)
				}
				if _, err := read(primary(pace(strings.NewReader(sent[:len(sent)-1])))); err == nil {
					t.Errorf("%q is accepted without its last byte", sent)
				}
			}
		}
	})
}

func TestPSync(t *testing.T) {
	old, id := Position{strings.Repeat("a", 40), 7}, strings.Repeat("b", 40)
	for _, tt := range []struct {
		from  Position
		reply string
		want  Sync // zero: an error
	}{
		{old, "+CONTINUE", Sync{Kind: Continue, Position: old}},
		{old, "+CONTINUE " + id, Sync{Kind: Continue, Position: Position{id, 7}}},
		{old, "\n+FULLRESYNC " + id + " 9", Sync{Kind: Full, Position: Position{id, 9}}},
		{old, "+RDBCHANNELSYNC 5", Sync{Kind: RDBChannel, Client: "5"}},
		{old, "+FULLRESYNC " + id, Sync{}},
		{old, "-NOPERM no", Sync{}},
		{old, " ", Sync{}},
		{Position{}, "+CONTINUE", Sync{}},
	} {
		if got, err := PSync(primary(strings.NewReader(tt.reply+"\r\n")), tt.from); got != tt.want || (err != nil) != (got == Sync{}) {
			t.Errorf("%q: got %+v, %v; want %+v", tt.reply, got, err, tt.want)
		}
	}
}

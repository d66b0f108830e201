package cli

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
)

// pipe sends the input unchanged, commands as lines or as RESP, and reads the replies at
// the same time. Finally it sends ECHO with a random word, whose reply marks the end.
func (s *session) pipe(in io.Reader, stderr io.Writer) int {
	if err := s.connect(); err != nil {
		fmt.Fprintln(stderr, "skein cli: "+err.Error())
		return 1
	}
	word := make([]byte, 16)
	rand.Read(word)
	last := hex.EncodeToString(word)
	sent := make(chan error, 1)
	go func() {
		_, err := io.Copy(s.conn, in)
		if err == nil {
			_, err = fmt.Fprintf(s.conn, "\r\n*2\r\n$4\r\nECHO\r\n$%d\r\n%s\r\n", len(last), last)
		}
		if err == nil {
			fmt.Fprintln(s.out, "All data transferred. Waiting for the last reply...")
		}
		sent <- err
	}()
	errors, replies := 0, 0
	for {
		v, err := s.conn.Next()
		if err != nil {
			fmt.Fprintln(stderr, "skein cli: "+err.Error())
			return 1
		}
		if v.Text() == last {
			break
		}
		replies++
		if e := v.Err(); e != nil {
			errors++
			fmt.Fprintln(stderr, e)
		}
	}
	<-sent
	fmt.Fprintln(s.out, "Last reply received from server.")
	fmt.Fprintf(s.out, "errors: %d, replies: %d\n", errors, replies)
	return min(errors, 1)
}

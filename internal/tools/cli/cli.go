// Package cli implements "skein cli". It sends commands, typed or given as arguments, to a
// server and shows the replies as redis-cli does. It follows a cluster's redirects by
// itself.
//
// Read cli.go (the command line), session.go (connections), transaction.go, print.go (replies),
// line.go (words and completion), pipe.go (--pipe).
package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/skeindb/skein/internal/tools/client"
)

const usage = `Usage: skein cli [flags] [command [argument ...]]

Without a command it reads lines: typed ones with history and completion (Tab), others as
they come. --pipe sends what it reads as it is and counts the replies.

`

// Main runs the command line after "cli" and returns the exit code: 1 if a given command
// failed, or if no server answered.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	fs := flag.NewFlagSet("skein cli", flag.ContinueOnError)
	fs.SetOutput(stderr)
	s := &session{out: stdout}
	host := fs.String("h", "127.0.0.1", "host")
	port := fs.String("p", "6379", "port")
	fs.StringVar(&s.user, "user", "", "name of the user")
	fs.StringVar(&s.password, "a", os.Getenv("REDISCLI_AUTH"), "password (default: $REDISCLI_AUTH)")
	fs.BoolVar(&s.resp3, "3", false, "speak RESP3")
	db := fs.Int("n", 0, "database")
	raw := fs.Bool("raw", false, "replies as they are, also on a terminal")
	pretty := fs.Bool("no-raw", false, "replies for people, also into a file")
	pipe := fs.Bool("pipe", false, "send the input as it is")
	fs.Bool("c", true, "follow redirects: always done")
	fs.Bool("no-auth-warning", true, "there is none")
	dialer := client.TLS(fs)
	fs.Usage = func() {
		fmt.Fprint(fs.Output(), usage)
		fs.PrintDefaults()
	}
	if err := fs.Parse(args); errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil {
		return 1
	}
	var err error
	if s.dial, err = dialer(); err != nil {
		fmt.Fprintln(stderr, "skein cli:", err)
		return 1
	}
	in, typed := stdin.(*os.File)
	typed = typed && term.IsTerminal(int(in.Fd()))
	if f, ok := stdout.(*os.File); ok {
		s.people = term.IsTerminal(int(f.Fd()))
	}
	s.people = (s.people || *pretty) && !*raw
	s.addr, s.db = *host+":"+*port, *db
	if strings.Contains(*host, ":") {
		s.addr = "[" + *host + "]:" + *port
	}
	defer s.hangUp()
	switch {
	case *pipe:
		return s.pipe(stdin, stderr)
	case fs.NArg() > 0:
		if err := s.run(fs.Args()); err != nil {
			fmt.Fprintln(stderr, "skein cli: "+err.Error())
			return 1
		}
		return s.failed
	case typed:
		return s.talk(in, stderr)
	}
	return s.script(stdin, stderr)
}

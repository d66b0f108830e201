package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/base/textfile"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/prompt"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// runArguments runs the command on the command line.
func (t *tool) runArguments(args []string) error {
	args, err := t.buildCommand(args)
	if err != nil {
		return err
	}
	if prompt.IsHelp(args[0]) {
		return t.help(args[1:])
	}
	if err := t.runRepeatedly(args, t.repeat); err != nil {
		return err
	}
	return t.outcome()
}

// outcome returns the exit code after the last command.
func (t *tool) outcome() error {
	if t.failed && !t.compatible() {
		return cmdline.Exit(1)
	}
	return nil
}

// buildCommand applies --quoted-input, -x, -X and --eval.
func (t *tool) buildCommand(args []string) (_ []string, err error) {
	if t.quotedInput {
		for i := range args {
			if args[i], err = unquote(args[i]); err != nil {
				return nil, err
			}
		}
	}
	if t.evalFile != "" {
		script, err := os.ReadFile(t.evalFile)
		if err != nil {
			return nil, fmt.Errorf("Can't open file '%s': %s", t.evalFile, reason(err))
		}
		keys := len(args)
		if comma := slices.Index(args, ","); comma >= 0 {
			keys, args = comma, slices.Delete(args, comma, comma+1)
		}
		args = append([]string{"EVAL", string(textfile.Decode(script)), strconv.Itoa(keys)}, args...)
	}
	if !t.stdinLast && t.stdinTag == "" {
		return args, nil
	}
	at := slices.Index(args, t.stdinTag)
	if t.stdinLast {
		at, args = len(args), append(args, "")
	} else if at < 0 {
		return nil, fmt.Errorf("-X: no argument is %q", t.stdinTag)
	}
	input, err := io.ReadAll(t.in)
	args[at] = string(input)
	return args, err
}

// runScript runs the lines of a file or a pipe. skein cli stops at a line that it cannot parse or
// send; redis-cli goes on.
func (t *tool) runScript() error {
	if t.compatible() {
		t.stopOnError = false // redis-cli applies -e only to a command in its arguments
		if err := t.connect(); err != nil {
			t.report(err)
		}
	}
	for lines := bufio.NewReader(t.in); ; {
		line, readErr := lines.ReadString('\n')
		line = strings.TrimPrefix(line, textfile.ByteOrderMark)
		if readErr != nil && readErr != io.EOF {
			return readErr
		}
		switch err := t.runLine(line, t.compatible()); {
		case err == errQuit:
			return t.outcome()
		case err != nil && !t.compatible():
			return err
		case err == errBadQuotes:
			fmt.Fprintln(t.out, err)
		case err != nil:
			t.report(err)
		}
		if readErr != nil {
			return t.outcome()
		}
	}
}

var (
	errQuit      = errors.New("quit")
	errBadQuotes = errors.New("Invalid argument(s)")
)

// runLine runs one line of input: a command of the tool itself, or one for the server with an
// optional repeat count before it. If canQuit is false, QUIT is sent to the server.
func (t *tool) runLine(line string, canQuit bool) error {
	args, err := splitLine(line)
	if len(args) == 0 {
		return err
	}
	switch name := strings.ToLower(args[0]); {
	case name == "exit" || name == "quit" && canQuit:
		return errQuit
	case prompt.IsHelp(name):
		return t.help(args[1:])
	case name == "clear" && len(args) == 1:
		if terminal.Is(t.out) {
			io.WriteString(t.out, "\x1b[H\x1b[2J")
		}
		return nil
	case name == "connect" && len(args) == 3:
		t.hangUp()
		t.addr, t.manual = net.JoinHostPort(strings.Trim(args[1], "[]"), args[2]), nil
		return t.connect()
	}
	if n, err := strconv.Atoi(args[0]); err == nil && len(args) > 1 {
		if n <= 0 {
			return errors.New("the repeat count before a command must be positive")
		}
		return t.runRepeatedly(args[1:], n)
	}
	return t.runRepeatedly(args, 1)
}

// runRepeatedly runs a command n times, or forever if n is negative.
func (t *tool) runRepeatedly(args []string, n int) error {
	for i := 0; i != n; i++ {
		if i > 0 && !t.sleep(seconds(t.interval)) {
			return errInterrupted
		}
		if err := t.run(args); err != nil {
			return err
		}
	}
	return nil
}

// run runs one command and prints its reply. After SUBSCRIBE or MONITOR it prints what the server
// sends until the connection ends.
func (t *tool) run(args []string) error {
	name := strings.ToLower(args[0])
	v, err := t.ask(args)
	if name == "shutdown" && errors.Is(err, io.EOF) {
		t.failed = false
		return nil
	} else if err != nil {
		return err
	}
	if t.failed = v.Err() != nil; t.failed && t.stopOnError {
		fmt.Fprintln(t.errOut, terminal.Escape(v.Text()))
		return cmdline.Exit(1)
	}
	if t.failed || t.tx.open {
		return t.printer.reply(v)
	}
	switch name {
	case "monitor":
		return t.monitor(v)
	case "subscribe", "psubscribe", "ssubscribe":
		if t.printer.escape || t.compatible() && t.format == pretty {
			t.printer.linef("Reading messages... (press Ctrl-C to quit)")
		}
		return t.printReplies(v, -1)
	case "unsubscribe", "punsubscribe", "sunsubscribe":
		return t.printReplies(v, max(len(args)-2, 0)) // there is one reply for each channel
	case "quit":
		t.hangUp()
	}
	if prompt.IsReport(args) {
		return t.printer.report(v)
	}
	return t.printer.reply(v)
}

// printReplies prints a reply and the n that follow it, or all of them if n is negative.
func (t *tool) printReplies(v resp.Reply, n int) error {
	return t.use(func(c *client.Conn) (err error) {
		for i := 0; ; i++ {
			if err := t.printer.reply(v); err != nil || i == n {
				return err
			}
			if v, err = c.Next(); err != nil {
				return fmt.Errorf("lost the connection to %s: %w", t.addr, err)
			}
		}
	})
}

// monitor prints the stream of MONITOR. It reads lines itself, because they are as long as the
// commands that they show, and resp.Reader limits simple strings.
func (t *tool) monitor(v resp.Reply) error {
	return t.use(func(c *client.Conn) error {
		for lines := bufio.NewReader(c); ; {
			if err := t.printer.reply(v); err != nil {
				return err
			}
			line, err := lines.ReadString('\n')
			if err != nil {
				return fmt.Errorf("lost the connection to %s: %w", t.addr, err)
			}
			v = resp.Reply{Kind: resp.SimpleString, Str: []byte(strings.TrimRight(line[1:], "\r\n"))}
		}
	})
}

// splitLine splits a line into arguments, as a server does with inline commands.
func splitLine(line string) (args []string, err error) {
	words, ok := resp.SplitWords([]byte(strings.TrimSuffix(line, "\n")))
	if !ok {
		return nil, errBadQuotes
	}
	for _, w := range words {
		args = append(args, string(w))
	}
	return args, nil
}

// unquote decodes one argument that is written as on a line of input.
func unquote(text string) (string, error) {
	words, _ := splitLine(text)
	if len(words) != 1 {
		return "", fmt.Errorf("invalid quoted string: %s", text)
	}
	return words[0], nil
}

// readLine reads one line and nothing after it.
func readLine(r io.Reader) string {
	var line []byte
	for b := make([]byte, 1); ; line = append(line, b[0]) {
		if _, err := io.ReadFull(r, b); err != nil || b[0] == '\n' {
			return strings.TrimSuffix(string(line), "\r")
		}
	}
}

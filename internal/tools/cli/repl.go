package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"

	"github.com/reeflective/readline"

	"github.com/skeindb/skein/internal/tools/terminal"
)

// prompt reads and runs typed commands until Ctrl-D, "quit", or Ctrl-C on an empty line.
func (t *tool) prompt() error {
	t.stopOnError = false
	read := t.plainInput()
	if terminal.Is(t.out) && os.Getenv("TERM") != "dumb" {
		read = t.lineEditor()
	}
	t.interruptibly(t.connect)
	for {
		if t.manual == nil && t.conn != nil { // tried again after each command, which may have been AUTH
			t.interruptibly(func() error { t.loadManual(); return nil })
		}
		line, err := read()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if t.interruptibly(func() error { return t.runLine(line, true) }) == errQuit {
			return nil
		}
	}
}

// interruptibly runs work until it ends or the user presses Ctrl-C, and prints its error.
func (t *tool) interruptibly(work func() error) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	t.ctx = ctx
	err := work()
	switch {
	case errors.Is(err, errInterrupted):
		fmt.Fprintln(t.errOut) // ends the line with ^C
		t.hangUp()
		t.ctx = context.Background()
		stop()      // another Ctrl-C ends the program
		t.connect() // on failure the prompt says "not connected"
	case err != nil && err != errQuit:
		t.report(err)
	}
	return err
}

func (t *tool) promptText() string {
	if t.conn == nil {
		return "not connected> "
	}
	text := terminal.Escape(t.addr)
	if t.state.db != 0 {
		text += fmt.Sprintf("[%d]", t.state.db)
	}
	if t.tx.open {
		text += "(TX)"
	}
	return text + "> "
}

// plainInput reads lines without editing, for terminals that cannot move the cursor and for
// output that goes to a file.
func (t *tool) plainInput() func() (string, error) {
	lines := bufio.NewReader(t.in)
	return func() (string, error) {
		fmt.Fprint(t.errOut, t.promptText())
		return lines.ReadString('\n')
	}
}

// lineEditor reads lines with history, completion and hints.
func (t *tool) lineEditor() func() (string, error) {
	editor := readline.NewShell()
	for name, value := range map[string]bool{
		"convert-meta":                 false, // these three let non-ASCII text through
		"input-meta":                   true,
		"output-meta":                  true,
		"completion-ignore-case":       true,
		"menu-complete-display-prefix": true,
		"cursor-position-probe":        false, // not every terminal answers the probe
		"enable-bracketed-paste":       false, // each pasted line is a command
	} {
		editor.Config.Set(name, value)
	}
	editor.Keymap.Register(map[string]func(){"self-insert": func() { insertText(editor, t.in) }})
	editor.Prompt.Primary(t.promptText)
	editor.History.Add("history", openHistory(t.historyPath()))
	editor.Completer = func(line []rune, cursor int) readline.Completions {
		return readline.CompleteValues(t.manual.Complete(string(line[:cursor]), "help", "clear", "connect", "exit")...)
	}
	editor.Hint.SetProvider(func(line []rune, _ int) []rune {
		if doc := t.manual.Find(strings.Fields(string(line))); doc != nil {
			return []rune("\x1b[2m" + doc.Usage() + "\x1b[0m")
		}
		return nil
	})
	return func() (string, error) {
		line, err := editor.Readline()
		switch {
		case !errors.Is(err, readline.ErrInterrupt):
			return line, err
		case line == "":
			return "", io.EOF
		}
		return "", nil // Ctrl-C discards what was typed
	}
}

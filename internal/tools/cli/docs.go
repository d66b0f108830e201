package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/prompt"
)

// loadManual asks over a connection of its own, so that it does not disturb a transaction.
func (t *tool) loadManual() error {
	own := t.at(t.addr)
	defer own.hangUp()
	var cancel context.CancelFunc
	own.ctx, cancel = context.WithTimeout(t.ctx, loginTime)
	defer cancel()
	v, err := own.query("COMMAND", "DOCS")
	if err != nil {
		if !client.HasCode(v.Err(), "NOAUTH") {
			t.manual = prompt.Manual{} // the prompt need not ask again
		}
		return err
	}
	t.manual = prompt.NewManual(v)
	return nil
}

const generalHelp = `Type a command to send it to the server. Put a number before it to repeat it.

  help COMMAND       describe a command, for example: help set
  help @GROUP        describe a group of commands, for example: help @list
  connect HOST PORT  switch to another server
  clear              clear the screen
  quit               leave; Ctrl-D does the same

Tab completes a word, Ctrl-R searches the history, and Ctrl-C ends a command that waits.
`

// help describes the commands that a topic names: a command with its subcommands, or @group.
func (t *tool) help(words []string) error {
	if len(words) == 0 {
		return t.printer.write(generalHelp)
	}
	if len(t.manual) == 0 {
		if err := t.loadManual(); err != nil {
			return fmt.Errorf("help needs the server's COMMAND DOCS: %w", err)
		}
	}
	topic := strings.ToLower(strings.Join(words, " "))
	text := t.manual.Help(topic)
	if text == "" && !t.compatible() {
		return fmt.Errorf("the server has no command or group %q", topic)
	}
	return t.printer.write(text + "\n")
}

package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// manual is the server's COMMAND DOCS, sorted by name. Help, hints and completion come from it,
// so they fit the server's version and modules.
type manual []*commandDoc

// commandDoc describes a command or subcommand. Its texts are safe to print.
type commandDoc struct {
	name                          string // lower case: "get", "config get"
	syntax, summary, since, group string
}

func (d *commandDoc) usage() string {
	return strings.TrimSpace(strings.ToUpper(d.name) + " " + d.syntax)
}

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
			t.manual = manual{} // the prompt need not ask again
		}
		return err
	}
	t.manual = appendDocs(manual{}, v)
	slices.SortFunc(t.manual, func(a, b *commandDoc) int { return strings.Compare(a.name, b.name) })
	return nil
}

func appendDocs(m manual, docs resp.Reply) manual {
	for name, doc := range fields(docs) {
		f := fields(doc)
		m = append(m, &commandDoc{
			name:    terminal.Escape(strings.ToLower(strings.ReplaceAll(name, "|", " "))),
			syntax:  terminal.Escape(arguments(f["arguments"].Elems, " ")),
			summary: terminal.Escape(f["summary"].Text()),
			since:   terminal.Escape(f["since"].Text()),
			group:   terminal.Escape(f["group"].Text()),
		})
		m = appendDocs(m, f["subcommands"])
	}
	return m
}

// find returns the command or subcommand that words begin with, or nil.
func (m manual) find(words []string) *commandDoc {
	for n := min(len(words), 2); n > 0; n-- {
		name := strings.ToLower(strings.Join(words[:n], " "))
		if i := slices.IndexFunc(m, func(d *commandDoc) bool { return d.name == name }); i >= 0 {
			return m[i]
		}
	}
	return nil
}

// complete returns the candidates for the last word of a line: commands, subcommands, or the
// keywords of the command. They are in lower case if the user types in lower case.
func (m manual) complete(line string) []string {
	words := strings.Fields(strings.ToLower(line) + ".") // the dot stands for the cursor
	done, typed := words[:len(words)-1], strings.TrimSuffix(words[len(words)-1], ".")
	var all []string
	if len(done) == 0 {
		all = []string{"help", "clear", "connect", "exit"}
	} else if isHelp(done[0]) {
		if done = done[1:]; len(done) == 0 {
			for _, d := range m {
				all = append(all, "@"+d.group)
			}
		}
	}
	for _, d := range m {
		if name := strings.Fields(d.name); len(name) == len(done)+1 && slices.Equal(name[:len(done)], done) {
			all = append(all, name[len(done)])
		}
	}
	if d := m.find(done); d != nil {
		for word := range strings.FieldsSeq(d.syntax) {
			if word = strings.Trim(word, "[]<>"); word != strings.ToLower(word) {
				all = append(all, strings.ToLower(word))
			}
		}
	}
	all = slices.DeleteFunc(all, func(word string) bool { return !strings.HasPrefix(word, typed) })
	if last := line[strings.LastIndexByte(strings.TrimRight(line, " "), ' ')+1:]; last != strings.ToLower(last) {
		for i := range all {
			all[i] = strings.ToUpper(all[i])
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func isHelp(name string) bool { return strings.EqualFold(name, "help") || name == "?" }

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
	var b strings.Builder
	for _, d := range t.manual {
		if topic == "@"+d.group || strings.HasPrefix(d.name+" ", topic+" ") {
			fmt.Fprintf(&b, "\n  %s\n  summary: %s\n  since: %s\n  group: %s\n", d.usage(), d.summary, d.since, d.group)
		}
	}
	if b.Len() == 0 && !t.compatible() {
		return fmt.Errorf("the server has no command or group %q", topic)
	}
	return t.printer.write(b.String() + "\n")
}

// arguments returns the arguments in COMMAND DOCS as a line of syntax.
func arguments(list []resp.Reply, between string) string {
	var parts []string
	for _, a := range list {
		f, flags := fields(a), ""
		for _, x := range f["flags"].Elems {
			flags += x.Text() + " "
		}
		text := f["display_text"].Text()
		if text == "" {
			text = f["name"].Text()
		}
		switch f["type"].Text() {
		case "pure-token":
			text = ""
		case "oneof":
			text = arguments(f["arguments"].Elems, " | ")
			if !strings.Contains(flags, "optional") {
				text = "<" + text + ">"
			}
		case "block":
			text = arguments(f["arguments"].Elems, " ")
		}
		if token := f["token"].Text(); token != "" {
			text = strings.TrimSpace(token + " " + text)
		}
		if strings.Contains(flags, "multiple") {
			text += " [" + text + " ...]"
		}
		if strings.Contains(flags, "optional") {
			text = "[" + text + "]"
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, between)
}

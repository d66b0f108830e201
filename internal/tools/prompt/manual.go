// Package prompt has what "skein cli" and the dashboard's console share: help and completion
// (manual.go), and replies as people read them (reply.go). It does no I/O.
package prompt

import (
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Manual is the server's COMMAND DOCS, sorted by name. Help, hints and completion come from it,
// so they fit the server's version and modules.
type Manual []*Doc

// Doc describes a command or subcommand. Its texts are safe to print.
type Doc struct {
	name                          string // lower case: "get", "config get"
	syntax, summary, since, group string
}

// Usage returns the name and the syntax.
func (d *Doc) Usage() string {
	return strings.TrimSpace(strings.ToUpper(d.name) + " " + d.syntax)
}

// NewManual reads a reply to COMMAND DOCS.
func NewManual(docs resp.Reply) Manual {
	m := appendDocs(Manual{}, docs)
	slices.SortFunc(m, func(a, b *Doc) int { return strings.Compare(a.name, b.name) })
	return m
}

func appendDocs(m Manual, docs resp.Reply) Manual {
	for name, doc := range Fields(docs) {
		f := Fields(doc)
		m = append(m, &Doc{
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

// Find returns the command or subcommand that words begin with, or nil.
func (m Manual) Find(words []string) *Doc {
	for n := min(len(words), 2); n > 0; n-- {
		name := strings.ToLower(strings.Join(words[:n], " "))
		if i := slices.IndexFunc(m, func(d *Doc) bool { return d.name == name }); i >= 0 {
			return m[i]
		}
	}
	return nil
}

// Complete returns the candidates for the last word of a line: commands, subcommands, or the
// keywords of the command. They are in lower case if the user types in lower case. builtins are
// the commands that the prompt runs itself.
func (m Manual) Complete(line string, builtins ...string) []string {
	words := strings.Fields(strings.ToLower(line) + ".") // the dot stands for the cursor
	done, typed := words[:len(words)-1], strings.TrimSuffix(words[len(words)-1], ".")
	var all []string
	if len(done) == 0 {
		all = slices.Clone(builtins)
	} else if IsHelp(done[0]) {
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
	if d := m.Find(done); d != nil {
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

// IsHelp reports whether a word asks for help.
func IsHelp(name string) bool { return strings.EqualFold(name, "help") || name == "?" }

// Help describes a command with its subcommands, or a @group. It returns "" for an unknown topic.
func (m Manual) Help(topic string) string {
	topic = strings.ToLower(topic)
	var b strings.Builder
	for _, d := range m {
		if topic == "@"+d.group || strings.HasPrefix(d.name+" ", topic+" ") {
			fmt.Fprintf(&b, "\n  %s\n  summary: %s\n  since: %s\n  group: %s\n", d.Usage(), d.summary, d.since, d.group)
		}
	}
	return b.String()
}

// arguments returns the arguments in COMMAND DOCS as a line of syntax.
func arguments(list []resp.Reply, between string) string {
	var parts []string
	for _, a := range list {
		f, flags := Fields(a), ""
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

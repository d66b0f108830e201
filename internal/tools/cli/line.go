package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/term"

	"github.com/skeindb/skein/internal/base/resp"
)

// words splits a line into arguments, as a server does with inline commands.
func words(line string) (args []string, err error) {
	split, ok := resp.SplitWords([]byte(line))
	if !ok {
		return nil, errors.New("Invalid argument(s)")
	}
	for _, w := range split {
		args = append(args, string(w))
	}
	return args, nil
}

// script runs the lines of a file or a pipe.
func (s *session) script(in io.Reader, stderr io.Writer) int {
	for lines := bufio.NewReader(in); ; {
		line, err := lines.ReadString('\n')
		if args, bad := words(strings.TrimSuffix(line, "\n")); bad != nil {
			fmt.Fprintln(stderr, "skein cli: "+bad.Error())
			return 1
		} else if len(args) > 0 {
			if err := s.run(args); err != nil {
				fmt.Fprintln(stderr, "skein cli: "+err.Error())
				return 1
			}
		}
		if err != nil {
			return s.failed
		}
	}
}

// historyFile keeps the typed lines, except for those that may contain a password.
const historyFile = ".skein_history"

// keepLines is how many lines it keeps.
const keepLines = 1000

// talk reads typed lines until Ctrl-D, or "quit".
func (s *session) talk(in *os.File, stderr io.Writer) int {
	path := ""
	if home, err := os.UserHomeDir(); err == nil {
		path = filepath.Join(home, historyFile)
	}
	old, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		fmt.Fprintln(stderr, "skein cli: "+err.Error())
		return 1
	}
	defer term.Restore(int(in.Fd()), old)
	t := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, s.out}, "")
	var typed []string
	if text, err := os.ReadFile(path); err == nil {
		typed = strings.Split(strings.TrimSpace(string(text)), "\n")
		for _, l := range typed {
			t.History.Add(l)
		}
	}
	s.out = t
	h := &hints{s: s, t: t}
	t.AutoCompleteCallback = h.complete
	if err := s.connect(); err != nil {
		fmt.Fprintln(t, "Could not connect to "+s.addr+": "+err.Error())
	}
	for {
		if width, height, err := term.GetSize(int(in.Fd())); err == nil && width > 0 {
			t.SetSize(width, height)
		}
		prompt := s.addr
		if s.conn == nil {
			prompt = "not connected"
		} else if s.db != 0 {
			prompt += "[" + strconv.Itoa(s.db) + "]"
		}
		if s.tx.open {
			prompt += "(TX)"
		}
		t.SetPrompt(prompt + "> ")
		line, err := t.ReadLine()
		if err != nil {
			return 0
		}
		args, err := words(line)
		switch {
		case err != nil:
			fmt.Fprintln(t, err)
			continue
		case len(args) == 0:
			continue
		case strings.EqualFold(args[0], "quit") || strings.EqualFold(args[0], "exit"):
			return 0
		}
		if !secret(args) {
			typed = append(typed, line)
			typed = typed[max(len(typed)-keepLines, 0):]
			if path != "" {
				os.WriteFile(path, []byte(strings.Join(typed, "\n")+"\n"), 0o600) // on an error there is just no history
			}
		}
		if err := s.run(args); err != nil {
			fmt.Fprintln(t, err)
			s.hangUp()
		}
	}
}

func secret(args []string) bool {
	name := strings.ToLower(args[0])
	return name == "auth" || name == "hello" || name == "acl" || name == "migrate" ||
		name == "config" && slices.ContainsFunc(args, func(a string) bool { return strings.Contains(a, "pass") || strings.Contains(a, "auth") })
}

// hints completes the names of commands and shows their arguments, using COMMAND DOCS.
type hints struct {
	s     *session
	t     *term.Terminal
	names []string
	docs  map[string]string // arguments
}

func (h *hints) complete(line string, pos int, key rune) (string, int, bool) {
	if key != '\t' || pos != len(line) {
		return "", 0, false
	}
	if h.docs == nil {
		h.load()
	}
	low := strings.ToLower(line)
	var fits []string
	for _, n := range h.names {
		if strings.HasPrefix(n, low) {
			fits = append(fits, n)
		}
	}
	known := strings.TrimSpace(low)
	for known != "" && h.docs[known] == "" {
		i := strings.LastIndexByte(known, ' ')
		known = known[:max(i, 0)]
	}
	switch {
	case len(fits) == 0 && known != "" || len(fits) == 1 && fits[0] == known:
		fmt.Fprintln(h.t, strings.ToUpper(known)+" "+h.docs[known])
		return line, pos, true
	case len(fits) == 0:
		return "", 0, false
	}
	common := fits[0]
	for _, f := range fits {
		for !strings.HasPrefix(f, common) {
			common = common[:len(common)-1]
		}
	}
	if len(common) == len(line) {
		fmt.Fprintln(h.t, strings.Join(fits[:min(len(fits), 40)], "  "))
		return line, pos, true
	}
	if len(fits) == 1 {
		common += " "
	}
	return common, len(common), true
}

// load asks for the commands over a connection of its own, so that it does not disturb a
// transaction or a subscription.
func (h *hints) load() {
	h.docs = map[string]string{}
	own := &session{addr: h.s.addr, user: h.s.user, password: h.s.password, dial: h.s.dial, out: io.Discard}
	defer own.hangUp()
	v, err := own.ask([]string{"COMMAND", "DOCS"})
	if err != nil {
		return
	}
	h.add("", v.Elems)
	slices.Sort(h.names)
}

// add adds commands from pairs of a name and its documentation.
func (h *hints) add(parent string, pairs []resp.Reply) {
	for i := 0; i+1 < len(pairs); i += 2 {
		name := strings.TrimPrefix(pairs[i].Text(), parent+"|")
		full := strings.TrimSpace(parent + " " + name)
		var subs []resp.Reply
		syntax := " "
		doc := pairs[i+1].Elems
		for j := 0; j+1 < len(doc); j += 2 {
			switch doc[j].Text() {
			case "arguments":
				syntax = arguments(doc[j+1].Elems, " ")
			case "subcommands":
				subs = doc[j+1].Elems
			}
		}
		if subs != nil {
			h.add(full, subs)
			continue
		}
		h.names = append(h.names, full)
		h.docs[full] = syntax
	}
}

// arguments returns the arguments in COMMAND DOCS as a line of syntax.
func arguments(list []resp.Reply, between string) string {
	var parts []string
	for _, a := range list {
		f, flags := map[string]resp.Reply{}, ""
		for i := 0; i+1 < len(a.Elems); i += 2 {
			f[a.Elems[i].Text()] = a.Elems[i+1]
		}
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

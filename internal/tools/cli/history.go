package cli

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
)

// historyLines is how many lines the history keeps from earlier runs.
const historyLines = 1000

// history is the typed lines, except those that may contain a secret. It implements
// readline.History. If the file cannot be read or written, the history lasts for this run only.
type history struct {
	path       string // "" for none
	lines      []string
	directives *config.Config // says which directives are secret
}

func (o *options) historyPath() string {
	path, name := os.Getenv("REDISCLI_HISTFILE"), ".skein_history"
	switch o.emulates {
	case redisCLI:
		name = ".rediscli_history"
	case valkeyCLI:
		path, name = cmp.Or(os.Getenv("VALKEYCLI_HISTFILE"), path), ".valkeycli_history"
	}
	if home, err := os.UserHomeDir(); err == nil && path == "" {
		return filepath.Join(home, name)
	}
	return path
}

func openHistory(path string) *history {
	h := &history{path: path, directives: config.New()}
	text, _ := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && !h.isSecret(line) {
			h.lines = append(h.lines, line)
		}
	}
	if len(h.lines) > historyLines {
		h.lines = h.lines[len(h.lines)-historyLines:]
		os.WriteFile(path, []byte(strings.Join(h.lines, "\n")+"\n"), 0o600)
	}
	return h
}

// Write adds a line. It appends to the file, so that several prompts can share it.
func (h *history) Write(line string) (int, error) {
	if h.isSecret(line) || strings.Contains(line, "\n") {
		return len(h.lines), nil
	}
	h.lines = append(h.lines, line)
	if f, err := os.OpenFile(h.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err == nil {
		f.WriteString(line + "\n")
		f.Close()
	}
	return len(h.lines), nil
}

func (h *history) GetLine(i int) (string, error) {
	if i < 0 || i >= len(h.lines) {
		return "", errors.New("no such line in the history")
	}
	return h.lines[i], nil
}

func (h *history) Len() int  { return len(h.lines) }
func (h *history) Dump() any { return h.lines }

// isSecret reports whether a line may contain a password or token.
func (h *history) isSecret(line string) bool {
	line = strings.ToLower(line)
	args, err := splitLine(line)
	if err != nil {
		args = strings.Fields(line) // a mistyped AUTH is as secret as a correct one
	}
	if len(args) > 1 {
		if _, err := strconv.Atoi(args[0]); err == nil {
			args = args[1:] // a repeat count
		}
	}
	if len(args) < 2 {
		return false
	}
	switch args[0] {
	case "auth", "migrate":
		return true
	case "hello":
		return len(args) > 2
	case "acl":
		return len(args) > 2 && args[1] != "cat"
	case "sentinel":
		return args[1] == "set" || args[1] == "config"
	case "config":
		for i := 2; args[1] != "get" && i < len(args); i += 2 {
			if d := h.directives.Directive(args[i]); d == nil || d.Has(config.Sensitive) {
				return true
			}
		}
	}
	return false
}

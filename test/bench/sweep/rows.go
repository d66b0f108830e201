package sweep

import (
	_ "embed"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
)

//go:embed rows.txt
var rowsFile string

const library = "#!lua name=lib\nredis.register_function{function_name='one', callback=function() return 1 end, flags={'no-writes'}}"

// script is the content of rows.txt, which describes its own format.
type script struct{ prepare, rows, exempt []string }

func parse(text string) (s script) {
	for line := range strings.SplitSeq(text, "\n") {
		switch {
		case line == "" || line[0] == '#':
		case line[0] == '!':
			s.prepare = append(s.prepare, line[1:])
		case line[0] == '-':
			s.exempt = append(s.exempt, strings.Fields(line[1:])...)
		default:
			s.rows = append(s.rows, line)
		}
	}
	return s
}

// expand returns the commands of a line at a size. payload is a reply to DUMP.
func expand(line string, size int, payload string) (commands [][]string) {
	words := strings.NewReplacer("~", " ", "{text}", strings.Repeat("0123456789", size), "{library}", library, "{payload}", payload)
	for command := range strings.SplitSeq(line, " ; ") {
		var args []string
		for word := range strings.FieldsSeq(command) {
			if word != "{names}" && word != "{pairs}" {
				args = append(args, words.Replace(word))
				continue
			}
			for i := range size {
				if word == "{pairs}" {
					args = append(args, strconv.Itoa(i))
				}
				args = append(args, "m"+strconv.Itoa(i))
			}
		}
		commands = append(commands, args)
	}
	return commands
}

// missing returns the commands in a reply to COMMAND that need a row and have none. Administrative ones need none.
func (s script) missing(table resp.Reply) (names []string) {
	const flagsAt, subcommandsAt = 2, 9
	rows := strings.ToLower(" ; " + strings.Join(s.rows, " ; ") + " ")
	for _, entry := range table.Elems {
		name := entry.Elems[0].Text()
		switch {
		case len(entry.Elems[subcommandsAt].Elems) > 0:
			names = append(names, s.missing(entry.Elems[subcommandsAt])...)
		case slices.ContainsFunc(entry.Elems[flagsAt].Elems, func(flag resp.Reply) bool { return flag.Text() == "admin" }):
		case slices.ContainsFunc(s.exempt, func(pattern string) bool { ok, _ := path.Match(pattern, name); return ok }):
		case !strings.Contains(rows, " ; "+strings.ReplaceAll(name, "|", " ")+" "):
			names = append(names, name)
		}
	}
	return names
}

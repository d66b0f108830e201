package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
)

// print shows a reply: for people with types and numbers, otherwise only the values, one on
// each line.
func (s *session) print(v resp.Reply) {
	if !s.people {
		fmt.Fprintln(s.out, strings.Join(plain(v, nil), "\n"))
		if v.Err() != nil {
			fmt.Fprintln(s.out) // so that a script can tell an error from a value
		}
		return
	}
	fmt.Fprintln(s.out, strings.TrimSuffix(pretty(v, ""), "\n"))
}

func plain(v resp.Reply, lines []string) []string {
	switch {
	case v.Null:
		return append(lines, "")
	case v.Elems != nil || v.Kind == resp.Array || v.Kind == resp.Map || v.Kind == resp.Set || v.Kind == resp.Push:
		for _, e := range v.Elems {
			lines = plain(e, lines)
		}
		return lines
	case v.Kind == resp.Double:
		return append(lines, strconv.FormatFloat(v.Float, 'g', 17, 64))
	}
	return append(lines, v.Text())
}

// pretty returns a reply in redis-cli's form. Nested elements are indented by indent.
func pretty(v resp.Reply, indent string) string {
	if v.Null {
		return "(nil)\n"
	}
	switch v.Kind {
	case resp.Error, resp.BulkError:
		return "(error) " + v.Text() + "\n"
	case resp.SimpleString, resp.Verbatim:
		return v.Text() + "\n"
	case resp.Integer:
		return "(integer) " + strconv.FormatInt(v.Int, 10) + "\n"
	case resp.Double:
		return "(double) " + strconv.FormatFloat(v.Float, 'g', -1, 64) + "\n"
	case resp.Bool:
		return map[int64]string{0: "(false)\n", 1: "(true)\n"}[v.Int]
	case resp.Array, resp.Set, resp.Push, resp.Map:
	default:
		return strconv.Quote(string(v.Str)) + "\n"
	}
	names := map[resp.Kind]string{resp.Array: "array", resp.Set: "set", resp.Push: "push", resp.Map: "hash"}
	if len(v.Elems) == 0 {
		return "(empty " + names[v.Kind] + ")\n"
	}
	mark, step := ") ", 1
	switch v.Kind {
	case resp.Map:
		mark, step = "# ", 2
	case resp.Set:
		mark = "~ "
	}
	width := len(strconv.Itoa(len(v.Elems) / step))
	var b strings.Builder
	for i := 0; i+step <= len(v.Elems); i += step {
		if i > 0 {
			b.WriteString(indent)
		}
		number := fmt.Sprintf("%*d%s", width, i/step+1, mark)
		b.WriteString(number)
		below := indent + strings.Repeat(" ", len(number))
		if step == 2 {
			b.WriteString(strings.TrimSuffix(pretty(v.Elems[i], below), "\n") + " => ")
			i++
			b.WriteString(pretty(v.Elems[i], below))
			i--
			continue
		}
		b.WriteString(pretty(v.Elems[i], below))
	}
	return b.String()
}

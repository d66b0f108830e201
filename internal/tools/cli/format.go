package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/prompt"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// format is a way to print replies.
type format int

const (
	pretty format = iota // with types, quotes and numbered elements
	raw
	csv
	json
	quotedJSON
)

// printer prints replies in the formats of redis-cli.
type printer struct {
	out       io.Writer
	format    format
	delimiter string // between the elements of a raw reply
	end       string // after a raw reply
	escape    bool   // out is a terminal

	// compatible selects the exact output of redis-cli. Without it, non-ASCII text stays readable
	// in quotes, and raw output is as scripts know it from the first release of skein cli.
	compatible bool
}

func (p *printer) write(text string) error {
	if p.escape {
		text = terminal.EscapeLines(text)
	}
	_, err := io.WriteString(p.out, text)
	return err
}

// linef prints a line of the tool's own.
func (p *printer) linef(format string, args ...any) {
	fmt.Fprintln(p.out, terminal.Escape(fmt.Sprintf(format, args...)))
}

func (p *printer) reply(v resp.Reply) error {
	var b strings.Builder
	switch p.format {
	case pretty:
		b.WriteString(prompt.Pretty(v, p.quote))
	case raw:
		p.raw(&b, v)
		b.WriteString(p.end)
	case csv:
		writeCSV(&b, v)
		b.WriteByte('\n')
	default:
		p.json(&b, v)
		b.WriteByte('\n')
	}
	return p.write(b.String())
}

// report prints a reply such as that of INFO.
func (p *printer) report(v resp.Reply) error {
	if v.Kind != resp.Bulk && v.Kind != resp.Verbatim || !p.compatible && p.format != pretty {
		return p.reply(v)
	}
	text := v.Text()
	if p.escape && !strings.HasSuffix(text, "\n") {
		text += "\n" // the prompt would overwrite the last line
	}
	return p.write(text)
}

// push prints a message that the server sent unasked.
func (p *printer) push(v resp.Reply) {
	if p.format != pretty || len(v.Elems) != 2 || v.Elems[0].Text() != "invalidate" || v.Elems[1].Null {
		p.reply(v)
		return
	}
	var keys []string
	for _, key := range v.Elems[1].Elems {
		keys = append(keys, "'"+key.Text()+"'")
	}
	p.linef("-> invalidate: %s", strings.Join(keys, ", "))
}

func (p *printer) raw(b *strings.Builder, v resp.Reply) {
	switch {
	case v.Null:
	case prompt.IsAggregate(v):
		for i, e := range v.Elems {
			if v.Kind == resp.Map && i%2 == 1 && p.compatible {
				b.WriteByte(' ')
			} else if i > 0 {
				b.WriteString(p.delimiter)
			}
			p.raw(b, e)
		}
	case v.Err() != nil:
		b.WriteString(v.Text() + "\n") // the empty line lets a script tell an error from a value
	case v.Kind == resp.Bool && p.compatible:
		b.WriteString("(" + v.Text() + ")")
	default:
		b.WriteString(v.Text())
	}
}

func writeCSV(b *strings.Builder, v resp.Reply) {
	switch {
	case v.Null:
		b.WriteString("NULL")
	case prompt.IsAggregate(v):
		for i, e := range v.Elems {
			if i > 0 {
				b.WriteByte(',')
			}
			writeCSV(b, e)
		}
	case v.Err() != nil:
		b.WriteString("ERROR," + quoteASCII(v.Text()))
	case isString(v):
		b.WriteString(quoteASCII(v.Text()))
	default:
		b.WriteString(v.Text())
	}
}

func isString(v resp.Reply) bool {
	return !v.Null && (v.Kind == resp.Bulk || v.Kind == resp.SimpleString || v.Kind == resp.Verbatim)
}

func (p *printer) json(b *strings.Builder, v resp.Reply) {
	switch {
	case v.Null:
		b.WriteString("null")
	case v.Kind == resp.Map:
		b.WriteByte('{')
		for i := 0; i < len(v.Elems); i += 2 {
			if i > 0 {
				b.WriteByte(',')
			}
			if key := v.Elems[i]; isString(key) {
				p.json(b, key)
			} else {
				var text strings.Builder
				p.json(&text, key)
				p.jsonString(b, text.String())
			}
			b.WriteByte(':')
			p.json(b, v.Elems[i+1])
		}
		b.WriteByte('}')
	case prompt.IsAggregate(v):
		b.WriteByte('[')
		for i, e := range v.Elems {
			if i > 0 {
				b.WriteByte(',')
			}
			p.json(b, e)
		}
		b.WriteByte(']')
	case v.Err() != nil:
		b.WriteString("error:")
		p.jsonString(b, v.Text())
	case isString(v):
		p.jsonString(b, v.Text())
	default:
		b.WriteString(v.Text())
	}
}

// jsonString writes a JSON string. Unlike encoding/json it keeps bytes that are not UTF-8.
func (p *printer) jsonString(b *strings.Builder, s string) {
	if p.format == quotedJSON {
		s = quoteASCII(s)
		s = s[1 : len(s)-1]
	}
	b.WriteByte('"')
	for _, c := range []byte(s) {
		if i := strings.IndexByte("\"\\\n\r\t\b\f", c); i >= 0 {
			b.WriteString(`\` + `"\nrtbf`[i:i+1])
		} else if c < ' ' {
			fmt.Fprintf(b, `\u%04x`, c)
		} else {
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
}

// quote returns s in double quotes, in a form that the prompt accepts as input.
func (p *printer) quote(s string) string {
	if p.compatible {
		return quoteASCII(s)
	}
	return prompt.Quote(s)
}

// quoteASCII is quote with every byte above ASCII written as \xNN.
func quoteASCII(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, c := range []byte(s) {
		if i := strings.IndexByte("\"\\\n\r\t\a\b", c); i >= 0 {
			b.WriteString(`\` + `"\nrtab`[i:i+1])
		} else if c < ' ' || c > '~' {
			fmt.Fprintf(&b, `\x%02x`, c)
		} else {
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}

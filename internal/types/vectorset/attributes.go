package vectorset

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
)

const blanks = " \t\r\n"

// attribute returns the first top-level member of a JSON object that has a name, unless that is an object too.
// Attributes are stored unchecked, so like Redis it ignores faults in the other members.
func attribute(text []byte, name string) (value any, ok bool) {
	for separator := "{"; ; separator = "," {
		var key, raw []byte
		if key, text = cutValue(text, separator); len(key) < 2 || key[0] != '"' {
			return nil, false
		}
		raw, text = cutValue(text, ":")
		if string(key[1:len(key)-1]) == name {
			return decode(raw)
		}
	}
}

// cutValue returns the text of the value that follows a separator, and the rest. Both are nil if there is none.
func cutValue(text []byte, separator string) (value, rest []byte) {
	text, ok := bytes.CutPrefix(bytes.TrimLeft(text, blanks), []byte(separator))
	depth, quoted := 0, false
	for i := 0; ok && i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
		case depth > 0 && (c == ']' || c == '}'):
			depth--
		case depth == 0 && (c == ',' || c == ':' || c == '}'):
			return bytes.Trim(text[:i], blanks), text[i:]
		}
	}
	return nil, nil
}

func decode(raw []byte) (value any, ok bool) {
	switch {
	case len(raw) == 0 || raw[0] == '{':
		return nil, false
	case raw[0] == '-' || raw[0]-'0' <= 9:
		f, err := strconv.ParseFloat(string(raw), 64)
		return f, err == nil || errors.Is(err, strconv.ErrRange)
	}
	err := json.Unmarshal(raw, &value)
	return value, err == nil
}

package function

import (
	"bytes"
	"errors"
	"strings"
)

// parse reads what the source of a library says without running it. Its first line is
//
//	#!engine name=library
//
// and the errors are the replies that servers send.
func parse(source []byte) (*Library, error) {
	if !bytes.HasPrefix(source, []byte("#!")) {
		return nil, errors.New("Missing library metadata")
	}
	line, _, ok := bytes.Cut(source[2:], []byte("\n"))
	if !ok {
		return nil, errors.New("Invalid library metadata")
	}
	lib := &Library{Source: bytes.Clone(source)}
	words := strings.Fields(string(line))
	if len(words) > 0 && !bytes.HasPrefix(line, []byte(" ")) {
		lib.Engine, words = words[0], words[1:]
	}
	named := false
	for _, w := range words {
		key, value, ok := strings.Cut(w, "=")
		switch {
		case !ok || !strings.EqualFold(key, "name"):
			return nil, errors.New("Invalid metadata value given: " + w)
		case named:
			return nil, errors.New("Invalid metadata value, name argument was given multiple times")
		}
		named = true
		if n := len(value); n > 1 && (value[0] == '"' || value[0] == '\'') && value[n-1] == value[0] {
			value = value[1 : n-1]
		}
		lib.Name = value
	}
	switch {
	case !named:
		return nil, errors.New("Library name was not given")
	case !validName(lib.Name):
		return nil, errors.New("Library names can only contain letters, numbers, or underscores(_) and must be at least one character long")
	}
	return lib, nil
}

func validName(s string) bool {
	return s != "" && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") == ""
}

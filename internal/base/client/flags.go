package client

import (
	"slices"
	"strings"
)

// Flags returns the flags with which another skein command connects in the same way, quoted for a
// shell. The password is left out, because the result is printed.
func Flags(user string, t TLS) string {
	var words []string
	if t.Enabled {
		words = append(words, "--tls")
	}
	if t.Insecure {
		words = append(words, "--insecure")
	}
	for _, f := range [][2]string{{"--cacert", t.CACert}, {"--cacertdir", t.CACertDir}, {"--cert", t.Cert}, {"--key", t.Key}, {"--sni", t.ServerName}, {"--user", user}} {
		if f[1] != "" {
			words = append(words, f[0], Quote(f[1]))
		}
	}
	return strings.Join(words, " ")
}

// Suggest returns a command line for a message: a skein command, the result of Flags, and the arguments,
// quoted for a shell.
func Suggest(command, flags string, args ...string) string {
	words := []string{command, flags}
	for _, arg := range args {
		words = append(words, Quote(arg))
	}
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), " ")
}

// Quote returns a word as a shell needs it. Addresses need that too, because a node announces its own.
func Quote(word string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.,:/@%+"
	if word != "" && strings.Trim(word, plain) == "" {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

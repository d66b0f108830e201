package client

import "strings"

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
			words = append(words, f[0], quote(f[1]))
		}
	}
	return strings.Join(words, " ")
}

func quote(word string) string {
	if !strings.ContainsAny(word, " \t\n\"'`$\\&|;<>()[]{}*?!#~") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

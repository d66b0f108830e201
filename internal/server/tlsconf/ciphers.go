package tlsconf

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
)

// suite is a cipher suite of TLS up to 1.2, by its name in OpenSSL, which tls-ciphers uses,
// with the classes that it belongs to.
type suite struct {
	name    string
	id      uint16
	classes string
}

const (
	ecECDSA = " ECDHE EECDH kECDHE kEECDH ECDSA aECDSA"
	ecRSA   = " ECDHE EECDH kECDHE kEECDH aRSA"
	aead    = " ALL DEFAULT HIGH TLSv1.2"
	cbc     = " ALL DEFAULT HIGH TLSv1 TLSv1.0 AES SHA SHA1"
	aes128  = " AES AESGCM AES128"
	aes256  = " AES AESGCM AES256"
)

// suites are those that crypto/tls has. Those that it calls insecure have no class, so they
// are used only if they are named.
var suites = []suite{
	{"ECDHE-ECDSA-AES128-GCM-SHA256", tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, ecECDSA + aead + aes128 + " SHA256"},
	{"ECDHE-ECDSA-AES256-GCM-SHA384", tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, ecECDSA + aead + aes256 + " SHA384"},
	{"ECDHE-ECDSA-CHACHA20-POLY1305", tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, ecECDSA + aead + " CHACHA20"},
	{"ECDHE-RSA-AES128-GCM-SHA256", tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, ecRSA + aead + aes128 + " SHA256"},
	{"ECDHE-RSA-AES256-GCM-SHA384", tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, ecRSA + aead + aes256 + " SHA384"},
	{"ECDHE-RSA-CHACHA20-POLY1305", tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, ecRSA + aead + " CHACHA20"},
	{"ECDHE-ECDSA-AES128-SHA", tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA, ecECDSA + cbc + " AES128"},
	{"ECDHE-ECDSA-AES256-SHA", tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA, ecECDSA + cbc + " AES256"},
	{"ECDHE-RSA-AES128-SHA", tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA, ecRSA + cbc + " AES128"},
	{"ECDHE-RSA-AES256-SHA", tls.TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA, ecRSA + cbc + " AES256"},
	{"ECDHE-ECDSA-AES128-SHA256", tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256, ""},
	{"ECDHE-RSA-AES128-SHA256", tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256, ""},
	{"AES128-GCM-SHA256", tls.TLS_RSA_WITH_AES_128_GCM_SHA256, ""},
	{"AES256-GCM-SHA384", tls.TLS_RSA_WITH_AES_256_GCM_SHA384, ""},
	{"AES128-SHA256", tls.TLS_RSA_WITH_AES_128_CBC_SHA256, ""},
	{"AES128-SHA", tls.TLS_RSA_WITH_AES_128_CBC_SHA, ""},
	{"AES256-SHA", tls.TLS_RSA_WITH_AES_256_CBC_SHA, ""},
}

// is reports whether a word of a cipher string covers c. The word is its name, or classes
// joined by +, all of which c must be in.
func (c *suite) is(word string) bool {
	if word == c.name {
		return true
	}
	for class := range strings.SplitSeq(word, "+") {
		if !slices.Contains(strings.Fields(c.classes), class) {
			return false
		}
	}
	return true
}

// cipherSuites reads tls-ciphers, a cipher string of OpenSSL: names and classes, with "!"
// or "-" before those to leave out. Like OpenSSL it ignores unknown words. The order has no
// effect, since crypto/tls has its own. An empty string leaves the choice to crypto/tls.
func cipherSuites(text string) (ids []uint16, err error) {
	barred := make(map[uint16]bool)
	for _, word := range strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(":, ;", r) }) {
		sign := word[0]
		word = strings.TrimLeft(word, "!-+")
		for i := range suites {
			c := &suites[i]
			if !c.is(word) {
				continue
			}
			at := slices.Index(ids, c.id)
			switch {
			case sign == '!' || sign == '-':
				if at >= 0 {
					ids = slices.Delete(ids, at, at+1)
				}
				barred[c.id] = barred[c.id] || sign == '!'
			case sign != '+' && at < 0 && !barred[c.id]:
				ids = append(ids, c.id)
			}
		}
	}
	if text != "" && len(ids) == 0 {
		names := make([]string, len(suites))
		for i, c := range suites {
			names[i] = c.name
		}
		return nil, fmt.Errorf("Failed to configure ciphers: tls-ciphers %q names no supported cipher: choose from %s", text, strings.Join(names, ":"))
	}
	return ids, nil
}

// The suites of TLS 1.3, which are always all enabled.
const suites13 = "TLS_AES_128_GCM_SHA256 TLS_AES_256_GCM_SHA384 TLS_CHACHA20_POLY1305_SHA256"

// checkSuites13 refuses a tls-ciphersuites value that names none of them.
func checkSuites13(text string) error {
	known := strings.Fields(suites13)
	for _, name := range strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(":, ", r) }) {
		if slices.Contains(known, name) {
			return nil
		}
	}
	if text == "" {
		return nil
	}
	return fmt.Errorf("Failed to configure ciphersuites: tls-ciphersuites %q names no supported suite: choose from %s", text, strings.Join(known, ":"))
}

package tlsconf

import (
	"crypto/tls"
	"strings"
	"testing"
)

// A cipher string means what it means to OpenSSL, as far as there are such ciphers.
func TestCipherSuites(t *testing.T) {
	for text, want := range map[string]string{
		"":                  "",
		"DEFAULT:!MEDIUM":   "EA1 EA2 EC RA1 RA2 RC EA1s EA2s RA1s RA2s",
		"HIGH:!aNULL:!MD5":  "EA1 EA2 EC RA1 RA2 RC EA1s EA2s RA1s RA2s",
		"ECDHE+AESGCM":      "EA1 EA2 RA1 RA2",
		"ALL:!SHA1:-aRSA":   "EA1 EA2 EC",
		"!aRSA:ALL:!AESGCM": "EC EA1s EA2s",
		"ECDHE-RSA-AES256-GCM-SHA384, DHE-RSA-AES256-GCM-SHA384": "RA2",
		"AES256-SHA":            "A2s",
		"DHE-RSA-AES256-SHA":    "none",
		"HIGH:!ECDHE":           "none",
		"ecdhe-rsa-aes256-sha":  "none",
		"ECDHE-RSA-AES256-SHA:": "RA2s",
	} {
		ids, err := cipherSuites(text)
		var names []string
		for _, id := range ids {
			names = append(names, map[uint16]string{
				tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256: "EA1", tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384: "EA2",
				tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: "EC", tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256: "RC",
				tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: "RA1", tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384: "RA2",
				tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA: "EA1s", tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA: "EA2s",
				tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA: "RA1s", tls.TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA: "RA2s",
				tls.TLS_RSA_WITH_AES_256_CBC_SHA: "A2s",
			}[id])
		}
		if got := strings.Join(names, " "); (err != nil) != (want == "none") || err == nil && got != want {
			t.Errorf("%q: %s, %v, want %s", text, got, err, want)
		}
	}
	for text, ok := range map[string]bool{"": true, "TLS_AES_256_GCM_SHA384": true, "x:TLS_AES_128_GCM_SHA256": true, "TLS_AES_512": false} {
		if err := checkSuites13(text); (err == nil) != ok {
			t.Errorf("tls-ciphersuites %q: %v", text, err)
		}
	}
}

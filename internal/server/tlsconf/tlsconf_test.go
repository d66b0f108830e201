package tlsconf

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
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

// Keys with a password, in every form that openssl writes, open with it alone.
func TestKeysWithPassword(t *testing.T) {
	openssl, err := exec.LookPath("openssl")
	if err != nil {
		t.Skip("openssl is not installed")
	}
	if v, _ := exec.Command(openssl, "version").Output(); !strings.HasPrefix(string(v), "OpenSSL ") {
		t.Skipf("OpenSSL is not installed: %s is %q, which has other options", openssl, v)
	}
	plain, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(plain)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, form := range []string{
		"pkcs8 -topk8", "pkcs8 -topk8 -v2 aes-128-cbc", "pkcs8 -topk8 -v2 aes-192-cbc -v2prf hmacWithSHA1", "pkcs8 -topk8 -v2 des3",
		"pkcs8 -topk8 -v2prf hmacWithSHA512 -iter 1000", "ec -aes256",
	} {
		args := append(strings.Fields(form), "-in", path, "-passout", "pass:op en")
		key, err := exec.Command(openssl, args...).Output()
		if err != nil {
			t.Fatalf("openssl %s: %v", form, err)
		}
		text, err := decryptKey(key, "op en")
		if err != nil {
			t.Errorf("%s: %v", form, err)
			continue
		}
		block, _ := pem.Decode(text)
		var got any
		if got, err = x509.ParsePKCS8PrivateKey(block.Bytes); block.Type == "EC PRIVATE KEY" {
			got, err = x509.ParseECPrivateKey(block.Bytes)
		}
		if err != nil || !plain.Equal(got.(*ecdsa.PrivateKey)) {
			t.Errorf("%s: another key, %v", form, err)
		}
		if text, err := decryptKey(key, "open"); err == nil {
			if block, _ = pem.Decode(text); block.Type == "PRIVATE KEY" {
				_, err = x509.ParsePKCS8PrivateKey(block.Bytes)
			} else {
				_, err = x509.ParseECPrivateKey(block.Bytes)
			}
			if err == nil {
				t.Errorf("%s: a wrong password opens it", form)
			}
		}
	}
	if out, err := exec.Command(openssl, "pkcs8", "-topk8", "-scrypt", "-in", path, "-passout", "pass:x").Output(); err == nil {
		if _, err := decryptKey(out, "x"); err == nil || !strings.Contains(err.Error(), "only PBKDF2 is known") {
			t.Errorf("a form that is not known: %v", err)
		}
	}
}

package pemfile

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

// ErrEncrypted says that a key needs a password, and none was given.
var ErrEncrypted = errors.New("the private key is encrypted")

// KeyError is an error of KeyPair that concerns the private key.
type KeyError struct{ error }

func (e KeyError) Unwrap() error { return e.error }

// Pair is a certificate with its chain and its private key.
type Pair struct {
	tls.Certificate
	// Damage names the first block that was left out of the chain, if any.
	Damage error
}

// KeyPair reads a certificate with its chain, and its private key. Both may be in one file. The password may be empty.
func KeyPair(certPath, keyPath, password string) (Pair, error) {
	certs, err := read(certPath)
	if err != nil {
		return Pair{}, err
	}
	chain, firstLine := certs.chain()
	if chain == nil {
		return Pair{}, certs.lacks("certificate")
	}

	key, line, err := readKey(keyPath, password)
	if err != nil {
		return Pair{}, KeyError{err}
	}

	pair, err := tls.X509KeyPair(chain, key)
	if err != nil { // a damaged first certificate makes the key seem wrong
		return Pair{}, cmp.Or(certs.damage, fmt.Errorf("%s:%d with the key in %s:%d: %w", certPath, firstLine, keyPath, line, err))
	}
	return Pair{pair, certs.damage}, nil
}

// chain returns the complete certificates of the file in plain PEM, and notes the others as damage. It does not
// parse them, because a peer may know an algorithm that crypto/x509 lacks.
func (f *file) chain() (chain []byte, firstLine int) {
	for _, b := range f.blocks {
		der, _, ok := b.certificate()
		if !ok {
			continue
		}
		if rest, err := asn1.Unmarshal(der, new(asn1.RawValue)); err != nil || len(rest) > 0 {
			f.leaveOut(b.line, errLength)
			continue
		}

		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
		firstLine = cmp.Or(firstLine, b.line)
	}
	return chain, firstLine
}

// readKey returns the first private key of a file, as a PEM block that is not encrypted.
func readKey(path, password string) (key []byte, line int, err error) {
	f, err := read(path)
	if err != nil {
		return nil, 0, err
	}
	for _, b := range f.blocks {
		if !strings.HasSuffix(b.Type, "PRIVATE KEY") {
			continue
		}
		der, err := decrypt(&b.Block, password)
		if err != nil {
			return nil, 0, f.errorAt(b.line, err)
		}
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), b.line, nil // crypto/tls goes by the content
	}
	return nil, 0, f.lacks("private key")
}

// decrypt decrypts a key in PKCS #8 or in OpenSSL's traditional form. It returns a plain key as it is.
func decrypt(b *pem.Block, password string) (der []byte, err error) {
	//lint:ignore SA1019 the form is weak, but files have it
	traditional := x509.IsEncryptedPEMBlock(b)
	switch {
	case !traditional && b.Type != "ENCRYPTED PRIVATE KEY":
		return b.Bytes, nil
	case password == "":
		return nil, ErrEncrypted
	case traditional:
		//lint:ignore SA1019 likewise
		return x509.DecryptPEMBlock(b, []byte(password))
	}
	return decryptPKCS8(b.Bytes, password, roundsLimit)
}

package pemfile

import (
	"crypto/des"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
)

// The object identifiers of the encryption schemes.
const (
	oidPBES2           = "1.2.840.113549.1.5.13"   // OpenSSL's default
	oidPKCS12ThreeKeys = "1.2.840.113549.1.12.1.3" // PBE-SHA1-3DES
	oidPKCS12TwoKeys   = "1.2.840.113549.1.12.1.4" // PBE-SHA1-2DES
)

// encryptedKey is EncryptedPrivateKeyInfo of RFC 5208.
type encryptedKey struct {
	Scheme pkix.AlgorithmIdentifier
	Data   []byte
}

// plainKey is the start of PrivateKeyInfo of RFC 5208.
type plainKey struct {
	Version   int
	Algorithm pkix.AlgorithmIdentifier
	Key       []byte
}

type pbes2 struct {
	KDF, Cipher pkix.AlgorithmIdentifier
}

var errKeyPassword = errors.New("the password is wrong, or the key is damaged")

// decryptPKCS8 decrypts the key in der and returns it in plain PKCS #8. It refuses a key whose password
// would be hashed for more than maxRounds.
func decryptPKCS8(der []byte, password string, maxRounds int64) ([]byte, error) {
	var k encryptedKey
	err := unmarshal(der, &k)
	if err != nil {
		return nil, err
	}

	var plain []byte
	switch k.Scheme.Algorithm.String() {
	case oidPBES2:
		plain, err = k.decryptPBES2(password, maxRounds)
	case oidPKCS12ThreeKeys:
		plain, err = k.decryptPKCS12(keyCipher{24, newTripleDES, decryptCBC}, password, maxRounds)
	case oidPKCS12TwoKeys:
		plain, err = k.decryptPKCS12(keyCipher{16, newTripleDES, decryptCBC}, password, maxRounds)
	default:
		err = unsupported("scheme", k.Scheme)
	}
	if err != nil {
		return nil, err
	}

	// Some modes have no padding, and the padding of the others is right by chance for one wrong password in 256.
	if unmarshal(plain, new(plainKey)) != nil {
		return nil, errKeyPassword
	}
	return plain, nil
}

// decryptPBES2 follows RFC 8018, section 6.2.
func (k encryptedKey) decryptPBES2(password string, maxRounds int64) ([]byte, error) {
	var scheme pbes2
	if err := unmarshal(k.Scheme.Parameters.FullBytes, &scheme); err != nil {
		return nil, err
	}
	c, ok := pbes2Ciphers[scheme.Cipher.Algorithm.String()]
	if !ok {
		return nil, unsupported("cipher", scheme.Cipher)
	}
	var iv []byte
	if err := unmarshal(scheme.Cipher.Parameters.FullBytes, &iv); err != nil {
		return nil, err
	}

	derive, ok := pbes2KDFs[scheme.KDF.Algorithm.String()]
	if !ok {
		return nil, unsupported("key derivation function", scheme.KDF)
	}
	key, err := derive(scheme.KDF.Parameters.FullBytes, password, c.keyBytes, maxRounds)
	if err != nil {
		return nil, err
	}
	return c.decrypt(key, iv, k.Data)
}

// decryptPKCS12 follows RFC 7292, appendix C.
func (k encryptedKey) decryptPKCS12(c keyCipher, password string, maxRounds int64) ([]byte, error) {
	var p pkcs12Params
	if err := unmarshal(k.Scheme.Parameters.FullBytes, &p); err != nil {
		return nil, err
	}
	if err := checkIterations(p.Iterations, maxRounds); err != nil {
		return nil, err
	}
	return c.decrypt(p.derive(pkcs12Key, password, c.keyBytes), p.derive(pkcs12IV, password, des.BlockSize), k.Data)
}

func unmarshal(der []byte, into any) error {
	if _, err := asn1.Unmarshal(der, into); err != nil {
		return fmt.Errorf("encrypted PKCS #8 key: %w", err)
	}
	return nil
}

func unsupported(what string, id pkix.AlgorithmIdentifier) error {
	return fmt.Errorf("the key is encrypted with the unsupported %s %v: convert it with openssl pkcs8 -topk8 -v2 aes256", what, id.Algorithm)
}

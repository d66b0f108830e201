package pemfile

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
)

// How OpenSSL writes a private key with a password since version 3: PKCS #8 with the scheme
// PBES2 of PKCS #5 (RFC 8018, appendix A.4). PBKDF2 derives a key from the password, for a
// block cipher in CBC mode.

type encryptedKey struct {
	Scheme pkix.AlgorithmIdentifier
	Data   []byte
}

type pbes2 struct {
	KDF, Cipher pkix.AlgorithmIdentifier
}

type kdfParams struct {
	Salt       []byte
	Iterations int
	KeyLength  int                      `asn1:"optional"`
	PRF        pkix.AlgorithmIdentifier `asn1:"optional"`
}

var (
	oidPBES2  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}
	oidPBKDF2 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}

	// By the text of their object identifiers.
	prfs = map[string]func() hash.Hash{
		"":                    sha1.New, // the default
		"1.2.840.113549.2.7":  sha1.New,
		"1.2.840.113549.2.9":  sha256.New,
		"1.2.840.113549.2.10": sha512.New384,
		"1.2.840.113549.2.11": sha512.New,
		"1.2.840.113549.2.8":  sha256.New224,
		"1.2.840.113549.2.13": sha512.New512_256,
		"1.2.840.113549.2.12": sha512.New512_224,
	}
	blockCiphers = map[string]struct {
		keyLength int
		block     func(key []byte) (cipher.Block, error)
	}{
		"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
		"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
		"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
		"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
	}
)

// The most rounds of PBKDF2 that are accepted: a hundred times what OpenSSL writes, which
// takes some seconds.
const maxRounds = 100 * 2048 * 100

var errKeyPassword = errors.New("the password is wrong, or the key is damaged")

// decryptPKCS8 decrypts the key in der and returns it in plain PKCS #8.
func decryptPKCS8(der []byte, password string) ([]byte, error) {
	var k encryptedKey
	if _, err := asn1.Unmarshal(der, &k); err != nil {
		return nil, fmt.Errorf("encrypted PKCS #8 key: %w", err)
	}
	if !k.Scheme.Algorithm.Equal(oidPBES2) {
		return nil, fmt.Errorf("the key is encrypted by the scheme %v: only PBES2 is known (openssl pkcs8 -topk8 -v2 aes256)", k.Scheme.Algorithm)
	}
	var scheme pbes2
	if _, err := asn1.Unmarshal(k.Scheme.Parameters.FullBytes, &scheme); err != nil {
		return nil, fmt.Errorf("encrypted PKCS #8 key: %w", err)
	}
	if !scheme.KDF.Algorithm.Equal(oidPBKDF2) {
		return nil, fmt.Errorf("the key's password is hashed by %v: only PBKDF2 is known (openssl pkcs8 -topk8 -v2 aes256)", scheme.KDF.Algorithm)
	}
	var kdf kdfParams
	if _, err := asn1.Unmarshal(scheme.KDF.Parameters.FullBytes, &kdf); err != nil {
		return nil, fmt.Errorf("encrypted PKCS #8 key: %w", err)
	}
	prf, knownPRF := prfs[kdf.PRF.Algorithm.String()]
	c, knownCipher := blockCiphers[scheme.Cipher.Algorithm.String()]
	switch {
	case !knownPRF:
		return nil, fmt.Errorf("the key's password is hashed by %v, which is not known", kdf.PRF.Algorithm)
	case !knownCipher:
		return nil, fmt.Errorf("the key is encrypted by %v: want AES or triple DES in CBC mode", scheme.Cipher.Algorithm)
	case kdf.Iterations < 1 || kdf.Iterations > maxRounds:
		return nil, fmt.Errorf("the key's password is hashed %d times", kdf.Iterations)
	}
	key, err := pbkdf2.Key(prf, password, kdf.Salt, kdf.Iterations, c.keyLength)
	if err != nil {
		return nil, err
	}
	block, err := c.block(key)
	if err != nil {
		return nil, err
	}
	var iv []byte
	if _, err := asn1.Unmarshal(scheme.Cipher.Parameters.FullBytes, &iv); err != nil {
		return nil, fmt.Errorf("encrypted PKCS #8 key: %w", err)
	}
	size := block.BlockSize()
	if len(iv) != size || len(k.Data) == 0 || len(k.Data)%size != 0 {
		return nil, errKeyPassword
	}
	out := make([]byte, len(k.Data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(out, k.Data)
	// The last byte is the number of padding bytes in the last block.
	fill := int(out[len(out)-1])
	if fill < 1 || fill > size {
		return nil, errKeyPassword
	}
	for _, b := range out[len(out)-fill:] {
		if int(b) != fill {
			return nil, errKeyPassword
		}
	}
	return out[:len(out)-fill], nil
}

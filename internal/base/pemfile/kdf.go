package pemfile

import (
	"bytes"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"slices"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/crypto/scrypt"
)

const (
	// roundsLimit bounds the time to hash a password at some seconds; OpenSSL has no such bound. A round is an iteration,
	// of which OpenSSL writes 2048. For scrypt, the rounds are N*r*p, and OpenSSL writes 131072.
	roundsLimit = 10_000 * 2048

	// scryptLimitBytes is the most memory that OpenSSL lets scrypt use for a key file.
	scryptLimitBytes = 32 << 20
)

// The key derivation functions of PBES2 and the hashes of PBKDF2, by their object identifiers.
var (
	pbes2KDFs = map[string]func(params []byte, password string, keyBytes int, maxRounds int64) ([]byte, error){
		oidPBKDF2: derivePBKDF2,
		oidScrypt: deriveScrypt,
	}
	prfs = map[string]func() hash.Hash{
		"":                    sha1.New, // the default
		"1.2.840.113549.2.6":  md5.New,
		"1.2.840.113549.2.7":  sha1.New,
		"1.2.840.113549.2.8":  sha256.New224,
		"1.2.840.113549.2.9":  sha256.New,
		"1.2.840.113549.2.10": sha512.New384,
		"1.2.840.113549.2.11": sha512.New,
		"1.2.840.113549.2.12": sha512.New512_224,
		"1.2.840.113549.2.13": sha512.New512_256,
		"1.3.6.1.5.5.8.1.1":   md5.New,
		"1.3.6.1.5.5.8.1.2":   sha1.New,

		"2.16.840.1.101.3.4.2.13": func() hash.Hash { return sha3.New224() },
		"2.16.840.1.101.3.4.2.14": func() hash.Hash { return sha3.New256() },
		"2.16.840.1.101.3.4.2.15": func() hash.Hash { return sha3.New384() },
		"2.16.840.1.101.3.4.2.16": func() hash.Hash { return sha3.New512() },
	}
)

const (
	oidPBKDF2 = "1.2.840.113549.1.5.12"
	oidScrypt = "1.3.6.1.4.1.11591.4.11"
)

// pbkdf2Params is from RFC 8018, appendix A.2.
type pbkdf2Params struct {
	Salt       []byte
	Iterations int64
	KeyLength  int                      `asn1:"optional"`
	PRF        pkix.AlgorithmIdentifier `asn1:"optional"`
}

func derivePBKDF2(params []byte, password string, keyBytes int, maxRounds int64) ([]byte, error) {
	var p pbkdf2Params
	if err := unmarshal(params, &p); err != nil {
		return nil, err
	}
	prf, ok := prfs[p.PRF.Algorithm.String()]
	if !ok {
		return nil, unsupported("hash", p.PRF)
	}
	if err := checkIterations(p.Iterations, maxRounds); err != nil {
		return nil, err
	}
	return pbkdf2.Key(prf, password, p.Salt, int(p.Iterations), keyBytes)
}

func checkIterations(n, maxRounds int64) error {
	if n < 1 || n > maxRounds {
		return fmt.Errorf("the key's password is hashed %d times: want 1 to %d", n, maxRounds)
	}
	return nil
}

// scryptParams is from RFC 7914, section 7.1.
type scryptParams struct {
	Salt    []byte
	N, R, P int64
}

func deriveScrypt(params []byte, password string, keyBytes int, maxRounds int64) ([]byte, error) {
	var p scryptParams
	if err := unmarshal(params, &p); err != nil {
		return nil, err
	}
	if err := p.check(maxRounds); err != nil {
		return nil, fmt.Errorf("the key's scrypt parameters N=%d, r=%d, p=%d %w", p.N, p.R, p.P, err)
	}
	return scrypt.Key([]byte(password), p.Salt, int(p.N), int(p.R), int(p.P), keyBytes)
}

// check returns the end of a sentence that says why the parameters are refused.
func (p scryptParams) check(maxRounds int64) error {
	const maxBlocks = scryptLimitBytes / 128
	switch {
	case p.N < 2 || p.N&(p.N-1) != 0 || p.R < 1 || p.P < 1 || (p.R < 4 && p.N >= 1<<(16*p.R)):
		return errors.New("are invalid: r and p must be positive, and N a power of 2 above 1 and below 2^(16*r)")
	case max(p.N, p.R, p.P) > maxBlocks || p.R*(p.N+2+p.P) > maxBlocks: // the first test prevents an overflow
		return fmt.Errorf("need more than the limit of %d MiB of memory", scryptLimitBytes>>20)
	case p.N*p.R*p.P > maxRounds:
		return fmt.Errorf("take too long: N*r*p must be at most %d", maxRounds)
	}
	return nil
}

// pkcs12Params is from RFC 7292, appendix C.
type pkcs12Params struct {
	Salt       []byte
	Iterations int64
}

// pkcs12Purpose says what the derived bytes are for. RFC 7292 calls it ID.
type pkcs12Purpose byte

const (
	pkcs12Key pkcs12Purpose = 1
	pkcs12IV  pkcs12Purpose = 2
)

// derive returns n bytes by RFC 7292, appendix B.2, with SHA-1.
func (p pkcs12Params) derive(purpose pkcs12Purpose, password string, n int) []byte {
	prefix := bytes.Repeat([]byte{byte(purpose)}, sha1.BlockSize)
	input := slices.Concat(fillBlocks(p.Salt), fillBlocks(bmpString(password)))

	var out []byte
	for len(out) < n {
		sum := sha1.Sum(slices.Concat(prefix, input))
		for range p.Iterations - 1 {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)

		// Each block of the input, as a big-endian number, grows by the repeated sum plus 1.
		for block := range slices.Chunk(input, sha1.BlockSize) {
			carry := 1
			for i, b := range slices.Backward(block) {
				carry += int(b) + int(sum[i%len(sum)])
				block[i] = byte(carry)
				carry >>= 8
			}
		}
	}
	return out[:n]
}

// fillBlocks repeats b up to the next multiple of SHA-1's block size.
func fillBlocks(b []byte) []byte {
	out := make([]byte, (len(b)+sha1.BlockSize-1)/sha1.BlockSize*sha1.BlockSize)
	for i := range out {
		out[i] = b[i%len(b)]
	}
	return out
}

// bmpString returns s in big-endian UTF-16 with a final zero. Like OpenSSL, it reads s as Latin-1 if s is not UTF-8.
func bmpString(s string) []byte {
	runes := []rune(s)
	if !utf8.ValidString(s) {
		runes = nil
		for _, b := range []byte(s) {
			runes = append(runes, rune(b))
		}
	}

	var out []byte
	for _, unit := range utf16.Encode(runes) {
		out = binary.BigEndian.AppendUint16(out, unit)
	}
	return append(out, 0, 0)
}

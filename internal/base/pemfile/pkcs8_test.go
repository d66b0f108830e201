package pemfile

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// encryptWithOpenSSL returns the path of a file with a certificate and its key, which the command `openssl form` encrypted.
func encryptWithOpenSSL(t *testing.T, form, password string) string {
	t.Helper()
	if v, _ := exec.Command("openssl", "version").Output(); !strings.HasPrefix(string(v), "OpenSSL ") {
		t.Skipf("OpenSSL is not installed: openssl is %q", v)
	}

	cert, key := newPair(t)
	out, err := exec.Command("openssl", append(strings.Fields(form), "-in", save(t, key), "-passout", "file:"+save(t, password))...).Output()
	if err != nil {
		t.Fatalf("openssl %s: %v", form, err)
	}
	return save(t, cert+string(out))
}

// Keys with a password, in the forms that openssl writes, open with it alone.
func TestKeysWithPassword(t *testing.T) {
	forms := []string{"ec -aes256"}
	for _, options := range []string{
		"", "-v2 aes-128-cbc", "-v2 aes-192-cbc -v2prf hmacWithSHA1", "-v2 des3", "-v2 des-ede",
		"-v2 aes-128-ecb", "-v2 aes-192-ecb", "-v2 aes-256-ecb",
		"-v2 aes-128-ofb", "-v2 aes-192-ofb", "-v2 aes-256-ofb",
		"-v2 aes-128-cfb", "-v2 aes-192-cfb", "-v2 aes-256-cfb",
		"-v2prf hmacWithSHA512 -iter 1000", "-v2prf hmacWithMD5", "-v2 aes256 -v2prf hmac-md5", "-v2 aes256 -v2prf hmac-sha1",
		"-scrypt", "-scrypt -v2 des3 -scrypt_N 64 -scrypt_r 3 -scrypt_p 5",
		"-v1 PBE-SHA1-3DES", "-v1 PBE-SHA1-2DES", "-v1 PBE-SHA1-3DES -iter 1",
	} {
		forms = append(forms, "pkcs8 -topk8 "+options)
	}

	for _, form := range forms {
		path := encryptWithOpenSSL(t, form, "op en")
		if _, err := KeyPair(path, path, "op en"); err != nil {
			t.Errorf("%s: %v", form, err)
		}
		if _, err := KeyPair(path, path, "open"); err == nil || (strings.HasPrefix(form, "pkcs8") && !errors.Is(err, errKeyPassword)) {
			t.Errorf("%s, with a wrong password: %v", form, err)
		}
		if _, err := KeyPair(path, path, ""); !errors.Is(err, ErrEncrypted) {
			t.Errorf("%s, without a password: %v", form, err)
		}
	}
}

func TestPBKDF2WithSHA3IsRead(t *testing.T) {
	const form = "pkcs8 -topk8 -v2 aes256 -v2prf id-hmacWithSHA3-"
	_, key := newPair(t)
	if err := exec.Command("openssl", append(strings.Fields(form+"256"), "-in", save(t, key), "-passout", "pass:open")...).Run(); err != nil {
		t.Skipf("this openssl does not write PBKDF2 with SHA-3: %v", err)
	}

	for _, bits := range []string{"224", "256", "384", "512"} {
		path := encryptWithOpenSSL(t, form+bits, "open")
		if _, err := KeyPair(path, path, "open"); err != nil {
			t.Errorf("SHA3-%s: %v", bits, err)
		}
	}
}

func TestPKCS12PasswordsAreEncodedAsByOpenSSL(t *testing.T) {
	for _, password := range []string{"pä€", "\U0001f511", "not UTF-8: \xe4\xff", strings.Repeat("a", 31), strings.Repeat("long", 30)} {
		path := encryptWithOpenSSL(t, "pkcs8 -topk8 -v1 PBE-SHA1-3DES", password)
		if _, err := KeyPair(path, path, password); err != nil {
			t.Errorf("%q: %v", password, err)
		}
	}
}

func TestUnsupportedCipherErrorSaysHowToConvertTheKey(t *testing.T) {
	path := encryptWithOpenSSL(t, "pkcs8 -topk8 -v2 camellia128", "open")
	if _, err := KeyPair(path, path, "open"); err == nil || !strings.Contains(err.Error(), "openssl pkcs8 -topk8") {
		t.Error(err)
	}
}

func marshal(t testing.TB, v any) []byte {
	t.Helper()
	der, err := asn1.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func algorithm(t testing.TB, oid string, params any) pkix.AlgorithmIdentifier {
	id := pkix.AlgorithmIdentifier{Parameters: asn1.RawValue{FullBytes: marshal(t, params)}}
	for part := range strings.SplitSeq(oid, ".") {
		n, _ := strconv.Atoi(part)
		id.Algorithm = append(id.Algorithm, n)
	}
	return id
}

// zeroKey returns an encrypted key whose data is zeros, so that no password opens it.
func zeroKey(t testing.TB, scheme string, params any) []byte {
	return marshal(t, encryptedKey{algorithm(t, scheme, params), make([]byte, 32)})
}

func TestCostOfHashingThePasswordIsBounded(t *testing.T) {
	aes128CBC := algorithm(t, "2.16.840.1.101.3.4.1.2", make([]byte, 16))
	withKDF := func(oid string, params any) []byte {
		return zeroKey(t, oidPBES2, pbes2{algorithm(t, oid, params), aes128CBC})
	}
	scrypt := func(n, r, p int64) []byte { return withKDF(oidScrypt, scryptParams{N: n, R: r, P: p}) }
	accepted := errKeyPassword.Error()

	for name, tt := range map[string]struct {
		der  []byte
		want string
	}{
		"the most memory of OpenSSL": {scrypt(2, 1, 262140), accepted},
		"one block more":             {scrypt(2, 1, 262141), "32 MiB"},
		"twice the default N":        {scrypt(32768, 8, 1), "32 MiB"},
		"an overflow":                {scrypt(1<<62, 1<<62, 1<<62), "32 MiB"},
		"hours in little memory":     {scrypt(65536, 2, 65000), "too long"},
		"N too large for r":          {scrypt(65536, 1, 1), "invalid"},
		"N not a power of 2":         {scrypt(1000, 8, 1), "invalid"},
		"negative r":                 {scrypt(16, -1, 1), "invalid"},
		"no p":                       {scrypt(16, 8, 0), "invalid"},
		"too long a PBKDF2":          {withKDF(oidPBKDF2, pbkdf2Params{Iterations: 1 << 40}), "times"},
		"too long a PKCS #12":        {zeroKey(t, oidPKCS12ThreeKeys, pkcs12Params{Iterations: 1 << 40}), "times"},
		"no iterations":              {zeroKey(t, oidPKCS12TwoKeys, pkcs12Params{}), "times"},
	} {
		if _, _, err := readKey(save(t, encode("ENCRYPTED PRIVATE KEY", tt.der)), "open"); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %s", name, err, tt.want)
		}
	}
}

func FuzzDecryptPKCS8(f *testing.F) {
	salt := []byte("salt")
	for oid := range pbes2Ciphers {
		for _, iv := range [][]byte{make([]byte, 8), make([]byte, 16)} {
			c := algorithm(f, oid, iv)
			f.Add(zeroKey(f, oidPBES2, pbes2{algorithm(f, oidPBKDF2, pbkdf2Params{Salt: salt, Iterations: 2}), c}), "open")
			f.Add(zeroKey(f, oidPBES2, pbes2{algorithm(f, oidScrypt, scryptParams{salt, 4, 2, 2}), c}), "open")
		}
	}
	f.Add(zeroKey(f, oidPKCS12ThreeKeys, pkcs12Params{salt, 2}), "pä")
	f.Add(zeroKey(f, oidPKCS12TwoKeys, pkcs12Params{nil, 1}), "\xff")
	f.Fuzz(func(t *testing.T, der []byte, password string) { decryptPKCS8(der, password, 256) })
}

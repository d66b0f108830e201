package nodelogin

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// The exchange is SPEKE on the curve P-256: Diffie-Hellman with a generator that is derived from the
// shared key. A side without the key can test one guess in each exchange, and none offline. That
// matters because the key may be a password that a person has chosen.
//
//	hello      | '1' | from 40 | to 40 | method | X 32 | owner | 0 | user |
//	challenge  for each key that the acceptor has:  | Y 32 | confirmation 32 |
//	response   | '2' | AES-256-GCM of: length u32 | password | token | zeros up to a multiple of 64 |
//
// X and Y are x coordinates. The confirmation and the AES key come from HKDF-SHA256 of the
// Diffie-Hellman result, with the hello and Y as the salt, so no field of the hello can be changed.
// The acceptor knows only the hash of a password. The response has the password itself, so that
// the hash, which ACL LIST shows, is not enough to log in. With cluster-secret it has an empty one.
// The token is explained in renewal.go.

const (
	tagHello    = '1'
	tagResponse = '2'

	size      = 32 // of a coordinate, a key and a confirmation
	helloHead = 1 + 2*model.IDLen + 1 + size
	padTo     = 64

	// maxKeys limits the work for one hello, and the guesses that it can test.
	maxKeys = 16
)

// method says what the dialer proves that it knows.
type method byte

const (
	bySecret   method = 's'
	byPassword method = 'p'
)

// key is what both sides know: the SHA-256 of a password, or the same of a prefixed cluster-secret.
type key [size]byte

func passwordKey(password string) key { return sha256.Sum256([]byte(password)) }
func secretKey(secret string) key     { return passwordKey("skein cluster-secret\x00" + secret) }

// hello is the dialer's first message.
type hello struct {
	from, to model.NodeID
	method   method
	share    [size]byte
	owner    string // the user whose password is the key; "" with bySecret
	user     string // whose rights the connection is to have; "" for an internal connection
}

func (h *hello) encode() []byte {
	return slices.Concat([]byte{tagHello}, h.from[:], h.to[:], []byte{byte(h.method)}, h.share[:], []byte(h.owner), []byte{0}, []byte(h.user))
}

func parseHello(b []byte) (h hello, ok bool) {
	if len(b) < helloHead || b[0] != tagHello {
		return h, false
	}
	owner, user, ok := bytes.Cut(b[helloHead:], []byte{0})
	h = hello{model.NodeID(b[1:]), model.NodeID(b[1+model.IDLen:]), method(b[helloHead-size-1]), [size]byte(b[helloHead-size:]), string(owner), string(user)}
	return h, ok && (h.method == bySecret || h.method == byPassword)
}

var errPoint = errors.New("not a point of the curve")

// point returns one of the two points with an x coordinate. Diffie-Hellman gives the same result for both.
func point(x []byte) (*ecdh.PublicKey, error) {
	px, py := elliptic.UnmarshalCompressed(elliptic.P256(), append([]byte{2}, x...))
	if px == nil {
		return nil, errPoint
	}
	return ecdh.P256().NewPublicKey(slices.Concat([]byte{4}, x, py.FillBytes(make([]byte, size))))
}

// generator maps a key to a point. Half of all attempts succeed. Their number depends on the key
// alone, so timing many exchanges reveals no more than timing one: about two bits of a hash.
func generator(k key) *ecdh.PublicKey {
	for i := uint32(0); ; i++ {
		x := sha256.Sum256(binary.BigEndian.AppendUint32(append([]byte("skein node login generator"), k[:]...), i))
		if p, err := point(x[:]); err == nil {
			return p
		}
	}
}

// half is one side's part of one exchange.
type half struct {
	private *ecdh.PrivateKey
	share   [size]byte
}

func newHalf(k key) half {
	private := must(ecdh.P256().GenerateKey(rand.Reader))
	return half{private, [size]byte(must(private.ECDH(generator(k))))}
}

// agreement is what both sides derive if they have the same key.
type agreement struct {
	confirmation []byte
	seal         cipher.AEAD // for one message, so its nonce is zero
}

func (h half) agree(theirs, hello, acceptorShare []byte) (agreement, error) {
	p, err := point(theirs)
	if err != nil {
		return agreement{}, err
	}
	b := must(hkdf.Key(sha256.New, must(h.private.ECDH(p)), slices.Concat(hello, acceptorShare), "skein node login 1", 2*size))
	return agreement{b[:size], must(cipher.NewGCM(must(aes.NewCipher(b[size:]))))}, nil
}

// challenge is the acceptor's answer to a hello. It also returns an agreement for each key.
func challenge(h *hello, keys []key) (message []byte, agreed []agreement, err error) {
	for _, k := range keys {
		mine := newHalf(k)
		a, err := mine.agree(h.share[:], h.encode(), mine.share[:])
		if err != nil {
			return nil, nil, err
		}
		message, agreed = slices.Concat(message, mine.share[:], a.confirmation), append(agreed, a)
	}
	return message, agreed, nil
}

// respond returns the dialer's response, or nil if the challenge does not prove that the acceptor has the key.
func (h half) respond(hello, challenge []byte, password, token string) []byte {
	if len(challenge)%(2*size) != 0 || len(challenge) > maxKeys*2*size {
		return nil
	}
	for part := range slices.Chunk(challenge, 2*size) {
		if a, err := h.agree(part[:size], hello, part[:size]); err == nil && hmac.Equal(a.confirmation, part[size:]) {
			text := append(binary.BigEndian.AppendUint32(nil, uint32(len(password))), password+token...)
			text = append(text, make([]byte, padTo-len(text)%padTo)...)
			return a.seal.Seal([]byte{tagResponse}, make([]byte, a.seal.NonceSize()), text, nil)
		}
	}
	return nil
}

// open returns the password and the token in a response, if the response belongs to this agreement.
func (a agreement) open(response []byte) (password, token string, ok bool) {
	if len(response) == 0 || response[0] != tagResponse {
		return "", "", false
	}
	text, err := a.seal.Open(nil, make([]byte, a.seal.NonceSize()), response[1:], nil)
	if err != nil || len(text) < 4 || int64(binary.BigEndian.Uint32(text)) > int64(len(text)-4) {
		return "", "", false
	}
	end := 4 + binary.BigEndian.Uint32(text)
	return string(text[4:end]), string(bytes.TrimRight(text[end:], "\x00")), true
}

// must is for functions that fail only if they get a key of the wrong size or curve.
func must[T any](v T, err error) T {
	if err != nil {
		panic("nodelogin: " + err.Error())
	}
	return v
}

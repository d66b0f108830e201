// Package linkauth authenticates a connection of the cluster bus with a shared secret, and protects
// what is then sent on it against reading, forgery, reordering and replay.
//
// The handshake has four messages. The accepting side proves nothing to a peer that has not proved
// itself, so connecting to a node yields no material for guessing the secret.
//
//	dialer                                                acceptor
//	| "SKa2" | From 40 | To 40 | random 32 |    ------->
//	                                            <-------  | random 32 |
//	| proof 32 |                                ------->
//	                                            <-------  | proof 32 |
//
// From and To are node IDs (see Ends). A proof and a key for each direction come from HKDF-SHA256 of
// the secret, with both IDs and both random numbers as the salt. After that the stream consists of
// records:
//
//	| length of the rest u16 | AES-256-GCM of up to 16 KiB, with its tag |
//
// The nonce of a record is its number in its direction, so it is valid in one place of one connection.
package linkauth

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
)

const (
	magic     = "SKa2"
	idSize    = 40
	helloSize = 2*idSize + size // what the dialer sends after the magic
	size      = 32              // of a random number, a proof and a key
	maxRecord = 16 << 10
)

// Errors of a handshake, and of a Read.
var (
	ErrNoSecret    = errors.New("the peer has no cluster-secret")
	ErrWrongSecret = errors.New("the peer has another cluster-secret")
	ErrRefused     = errors.New("the peer does not accept this node's cluster-secret")
	ErrForged      = errors.New("a message on the cluster bus was changed, repeated or left out")
)

// Ends names the nodes between which the dialer wants a connection. Without the secret, nobody can
// change them. The acceptor must compare To with its own ID: the connection may have been diverted.
type Ends struct {
	From [idSize]byte // the dialer
	To   [idSize]byte // zero if the dialer does not know the node yet
}

// session is what both sides derive from the secret and the salt.
type session struct{ dialProof, acceptProof, dialKey, acceptKey []byte }

func derive(secret string, salt []byte) (session, error) {
	b, err := hkdf.Key(sha256.New, []byte(secret), salt, "skein cluster bus 1", 4*size)
	if err != nil {
		return session{}, err
	}
	return session{b[:size], b[size : 2*size], b[2*size : 3*size], b[3*size:]}, nil
}

// Dial runs the handshake on a connection that this node has opened. The caller sets a deadline, and
// closes conn after an error.
func Dial(conn net.Conn, secret string, ends Ends) (net.Conn, error) {
	salt := slices.Concat(ends.From[:], ends.To[:], make([]byte, 2*size))
	rand.Read(salt[2*idSize : helloSize])
	if _, err := conn.Write(append([]byte(magic), salt[:helloSize]...)); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(conn, salt[helloSize:]); err != nil {
		return nil, errors.Join(ErrRefused, err)
	}
	s, err := derive(secret, salt)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write(s.dialProof); err != nil {
		return nil, err
	}
	proof := make([]byte, size)
	if _, err := io.ReadFull(conn, proof); err != nil {
		return nil, errors.Join(ErrRefused, err)
	}
	if !hmac.Equal(proof, s.acceptProof) {
		return nil, ErrWrongSecret
	}
	return seal(conn, s.dialKey, s.acceptKey)
}

// Accept runs the handshake on an accepted connection, and returns which of the secrets the peer has,
// and the ends that it has named. The secret "" admits peers that do not authenticate, and name none.
func Accept(conn net.Conn, secrets []string) (c net.Conn, secret string, ends Ends, err error) {
	head := make([]byte, len(magic))
	if _, err := io.ReadFull(conn, head); err != nil {
		return nil, "", ends, err
	}
	if string(head) != magic {
		if !slices.Contains(secrets, "") {
			return nil, "", ends, ErrNoSecret
		}
		return &plain{conn, io.MultiReader(bytes.NewReader(head), conn)}, "", ends, nil
	}
	salt, proof := make([]byte, helloSize+size), make([]byte, size)
	rand.Read(salt[helloSize:])
	if _, err := io.ReadFull(conn, salt[:helloSize]); err != nil {
		return nil, "", ends, err
	}
	if _, err := conn.Write(salt[helloSize:]); err != nil {
		return nil, "", ends, err
	}
	if _, err := io.ReadFull(conn, proof); err != nil {
		return nil, "", ends, err
	}
	for _, secret := range secrets {
		if s, err := derive(secret, salt); secret != "" && err == nil && hmac.Equal(proof, s.dialProof) {
			if _, err := conn.Write(s.acceptProof); err != nil {
				return nil, "", ends, err
			}
			c, err = seal(conn, s.acceptKey, s.dialKey)
			return c, secret, Ends{[idSize]byte(salt), [idSize]byte(salt[idSize:])}, err
		}
	}
	return nil, "", ends, ErrWrongSecret
}

// plain is a connection whose first bytes have been looked at.
type plain struct {
	net.Conn
	r io.Reader
}

func (p *plain) Read(b []byte) (int, error) { return p.r.Read(b) }

// sealed is a connection after the handshake. One goroutine may read while another writes.
type sealed struct {
	net.Conn
	in, out direction
	unread  []byte // of the last record
}

type direction struct {
	aead  cipher.AEAD
	count uint64
	nonce [12]byte
	buf   []byte
}

func seal(conn net.Conn, outKey, inKey []byte) (net.Conn, error) {
	s := &sealed{Conn: conn}
	if err := errors.Join(s.out.init(outKey), s.in.init(inKey)); err != nil {
		return nil, err
	}
	return s, nil
}

func (d *direction) init(key []byte) error {
	block, err := aes.NewCipher(key)
	if err == nil {
		d.aead, err = cipher.NewGCM(block)
	}
	return err
}

// next returns the nonce of the next record.
func (d *direction) next() []byte {
	d.count++
	binary.BigEndian.PutUint64(d.nonce[4:], d.count)
	return d.nonce[:]
}

func (s *sealed) Write(b []byte) (n int, err error) {
	d := &s.out
	for part := range slices.Chunk(b, maxRecord) {
		d.buf = binary.BigEndian.AppendUint16(d.buf[:0], uint16(len(part)+d.aead.Overhead()))
		d.buf = d.aead.Seal(d.buf, d.next(), part, nil)
		if _, err := s.Conn.Write(d.buf); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// Read returns only bytes of records that have been verified. The connection is useless after an error.
func (s *sealed) Read(b []byte) (int, error) {
	for d := &s.in; len(s.unread) == 0; {
		d.buf = slices.Grow(d.buf[:0], 2)[:2]
		if _, err := io.ReadFull(s.Conn, d.buf); err != nil {
			return 0, err
		}
		n := int(binary.BigEndian.Uint16(d.buf))
		d.buf = slices.Grow(d.buf[:0], n)[:n]
		_, err := io.ReadFull(s.Conn, d.buf)
		if err != nil {
			return 0, err
		}
		if s.unread, err = d.aead.Open(d.buf[:0], d.next(), d.buf, nil); err != nil {
			return 0, ErrForged
		}
	}
	n := copy(b, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

package nodelogin

import (
	"bytes"
	"net"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// LogInWithHash tries to log in with the hash of a password alone.
func (l *Logins) LogInWithHash(conn net.Conn, to model.NodeID, password string) error {
	c := credential{method: byPassword, key: passwordKey(password), owner: defaultUser, password: password}
	c.password = ""
	return l.prove(conn, hello{from: l.o.View().Myself().ID, to: to, method: byPassword, owner: c.owner}, c)
}

// exchange runs both sides. change may alter the hello on its way.
func exchange(t *testing.T, password string, keys []key, change func([]byte)) (response []byte, agreed []agreement) {
	mine := newHalf(passwordKey(password))
	sent := (&hello{method: byPassword, share: mine.share, owner: "owner", user: "user"}).encode()
	received := bytes.Clone(sent)
	change(received)
	h, ok := parseHello(received)
	if !ok {
		return nil, nil
	}
	message, agreed, _ := challenge(&h, keys)
	response = mine.respond(sent, message, password, "token")
	if bytes.Contains(bytes.Join([][]byte{sent, message, response}, nil), []byte(password)) {
		t.Error("the password is on the wire")
	}
	return response, agreed
}

func TestExchange(t *testing.T) {
	const password = "the password"
	keys := []key{passwordKey("another"), passwordKey(password)}
	response, agreed := exchange(t, password, keys, func([]byte) {})
	if got, _, ok := agreed[1].open(response); !ok || got != password {
		t.Errorf("the acceptor reads %q, %v", got, ok)
	}
	if _, _, ok := agreed[0].open(response); ok {
		t.Error("the response fits another key")
	}
	if _, later := exchange(t, password, keys, func([]byte) {}); func() bool { _, _, ok := later[1].open(response); return ok }() {
		t.Error("the response can be replayed")
	}
	if response, _ := exchange(t, password, []key{keys[0], secretKey(password)}, func([]byte) {}); response != nil {
		t.Error("the dialer responds to an acceptor without the key")
	}
	for i := range helloHead + len("owner user") {
		if response, _ := exchange(t, password, keys[1:], func(b []byte) { b[i] ^= 3 }); response != nil {
			t.Errorf("byte %d of the hello can be changed", i)
		}
	}
}

// No message makes a side panic, and none that is made without the key is accepted.
func FuzzMessages(f *testing.F) {
	k := passwordKey("the password")
	mine := newHalf(k)
	own := hello{method: bySecret, share: mine.share}
	_, agreed, _ := challenge(&own, []key{k})
	f.Add(own.encode())
	f.Add(append(mine.share[:], mine.share[:]...))
	f.Add([]byte{tagResponse})
	f.Fuzz(func(t *testing.T, message []byte) {
		if h, ok := parseHello(message); ok {
			if !bytes.Equal(h.encode(), message) {
				t.Errorf("%q is encoded as %q", message, h.encode())
			}
			challenge(&h, []key{k})
		}
		if _, _, ok := agreed[0].open(message); ok || mine.respond(own.encode(), message, "", "") != nil {
			t.Errorf("%q is accepted", message)
		}
	})
}

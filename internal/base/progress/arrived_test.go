package progress

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"testing"
	"time"
)

// onlyRecords returns at most one TLS record's worth of a connection for each Read.
type onlyRecords struct{ net.Conn }

func (c onlyRecords) Read(b []byte) (int, error) { return c.Conn.Read(b[:min(len(b), 16<<10)]) }

// The peer sends nothing more, so a read that waits would never return.
func TestArrivedReadsSeveralRecordsAndNeverWaitsForMore(t *testing.T) {
	if runtime.GOOS != "linux" && runtime.GOOS != "darwin" {
		t.Skip("this system does not tell what has arrived")
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	sent := bytes.Repeat([]byte("0123456789"), 6000)
	peer, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	conn, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	if plain := NewArrived(New(conn, 0)); plain.socket != nil {
		t.Error("a connection without TLS pays for looks at its socket")
	}
	a := NewArrived(New(tls.Client(New(conn, 0), new(tls.Config)), 0))
	if _, err := peer.Write(sent); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(time.Minute); a.unread() < len(sent); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d of %d bytes have arrived", a.unread(), len(sent))
		}
	}

	conn.SetReadDeadline(time.Now().Add(time.Minute))
	got := make([]byte, 2*len(sent))
	n, err := a.Read(onlyRecords{conn}, got)
	if err != nil || n != 32<<10 {
		t.Fatalf("the first read returns %d bytes and %v, want two records", n, err)
	}
	if _, err := io.ReadFull(conn, got[n:len(sent)]); err != nil || !bytes.Equal(got[:len(sent)], sent) {
		t.Errorf("the bytes differ: %v", err)
	}
}

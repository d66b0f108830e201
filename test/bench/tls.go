package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// overTLS measures the CPU time of a GET over TLS, and of a new connection with one GET.
func overTLS(r *rig.Rig) {
	rounds := r.Flags.Int("rounds", 5, "rounds, of which the median is taken")
	requests := r.Flags.Int("requests", 60_000, "GETs of a measurement; that of connections has a fiftieth")
	r.TableFlags("also show where Skein's time goes")
	r.Parse()
	cert, key := writeCertificate(r.Dir)
	var servers []*rig.Server
	var ports []string
	for _, p := range r.Programs() {
		port := rig.FreePort()
		s := r.Start(p, "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no")
		s.Do("SET", "key", text(64))
		servers, ports = append(servers, s), append(ports, port)
	}
	rows := []struct {
		name, keepAlive string
		n               int
	}{{"GET without a pipeline", "1", *requests}, {"a handshake and a GET", "0", *requests / 50}}
	run := func(server, row int) float64 {
		s, n := servers[server], rows[row].n
		before := s.CPU().Nanos
		// The client chooses the key exchange. Without a configuration file, OpenSSL offers the same everywhere.
		r.Client("env", "OPENSSL_CONF=/dev/null", "redis-benchmark", "-p", ports[server], "--tls", "--insecure", "-k", rows[row].keepAlive, "-n", itoa(n), "-q", "GET", "key")
		return (s.CPU().Nanos - before) / float64(n) / 1000
	}
	var t rig.Table
	t.Header(append(append([]string{""}, r.Names()...), "ratio to the best")...)
	for j, row := range rows {
		times := make([][]float64, len(servers))
		for range *rounds {
			for i := range servers {
				times[i] = append(times[i], run(i, j))
			}
		}
		cells, medians := []string{row.name}, []float64(nil)
		for _, micros := range times {
			medians = append(medians, rig.Median(micros))
			cells = append(cells, fmt.Sprintf("%.1f", rig.Median(micros)))
		}
		t.Row(append(cells, rig.Ratio(rig.ToLeast(medians), 1))...)
	}
	if r.Profile {
		t.Header(ownColumns(rig.SharesHeader)...)
		for j, row := range rows {
			pid := servers[0].PID
			t.Row(ownColumns(rig.Shares(row.name, pid, r.Record(func() { run(0, j) }, "-p", itoa(pid))))...)
		}
	}
	r.Save("bench-tls", &t)
}

// writeCertificate writes a self-signed certificate and its P-256 key, and returns their paths.
func writeCertificate(dir string) (certFile, keyFile string) {
	key := rig.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{DNSNames: []string{"localhost"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	write := func(name, kind string, der []byte) string {
		path := filepath.Join(dir, name)
		rig.Check(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
		return path
	}
	return write("server.crt", "CERTIFICATE", rig.Must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))),
		write("server.key", "PRIVATE KEY", rig.Must(x509.MarshalPKCS8PrivateKey(key)))
}

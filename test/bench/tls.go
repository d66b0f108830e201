package main

import (
	"github.com/skeindb/skein/test/bench/rig"
)

// overTLS measures the CPU time of a GET over TLS, and of a new connection with one GET.
func overTLS(r *rig.Rig) {
	rounds := r.Flags.Int("rounds", 7, "rounds, of which the median is taken")
	requests := r.Flags.Int("requests", 20_000, "GETs of a measurement; that of connections has a fiftieth")
	r.ProfileFlag("also show where Skein's time goes")
	r.Parse("--rounds=1", "--requests=2500")
	cert, key := r.WriteCertificate()
	var servers []*rig.Server
	ports := map[*rig.Server]string{}
	for _, p := range r.Programs() {
		port := rig.FreePort()
		s := r.Start(p, "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no")
		s.Do("SET", "key", text(64))
		servers, ports[s] = append(servers, s), port
	}
	rows := []struct {
		name, keepAlive string
		n               int
	}{{"TLS GET, unpipelined", "1", *requests}, {"TLS handshake and GET", "0", *requests / 50}}
	run := func(s *rig.Server, row int) float64 {
		n := rows[row].n
		before := s.CPUNanos()
		// The client chooses the key exchange. Without a configuration file, OpenSSL offers the same everywhere.
		r.Client("env", "OPENSSL_CONF=/dev/null", "redis-benchmark", "-p", ports[s], "--tls", "--insecure", "-c", "10", "-k", rows[row].keepAlive, "-n", itoa(n), "-q", "GET", "key")
		return (s.CPUNanos() - before) / float64(n) / 1000
	}
	rig.Caption("With TLS and a P-256 certificate, on ten connections; median of %v rounds.", *rounds)
	r.Comparison("µs")
	for j, row := range rows {
		rig.Lower(row.name, rig.ByTurns(*rounds, servers, func(s *rig.Server) float64 { return run(s, j) }))
	}
	if r.Profile {
		rig.Header(ownColumns(rig.SharesHeader)...)
		for j, row := range rows {
			pid := servers[0].PID
			rig.Row(ownColumns(rig.Shares(row.name, pid, r.Record(func() { run(servers[0], j) }, "-p", itoa(pid))))...)
		}
	}
}

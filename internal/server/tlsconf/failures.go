package tlsconf

import (
	"errors"
	"io"
	"log/slog"
	"sync"
	"syscall"
	"time"
)

// failureLog logs failed TLS handshakes, so that the owner of an expired certificate finds
// out. Anybody who can reach a port can cause them, so the number of lines a second is
// limited, and the next line says how many were left out.
type failureLog struct {
	log *slog.Logger

	mu      sync.Mutex
	second  time.Time // the second in which the counted lines were written
	lines   int
	skipped int
}

// FailuresPerSecond is how many failed handshakes are logged in a second.
const FailuresPerSecond = 5

// ClientFailed logs a failed handshake with a client.
func (p *Provider) ClientFailed(addr string, err error) {
	p.failures.add("TLS handshake with a client failed", "client", addr, err)
}

// NodeFailed logs a failed handshake on the cluster bus.
func (p *Provider) NodeFailed(addr string, err error) {
	p.failures.add("TLS handshake with a cluster node failed", "node", addr, err)
}

// add logs one failure. It ignores connections that end before they send anything: these
// are health checks and port scans.
func (r *failureLog) add(what, key, peer string, err error) {
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		r.log.Debug(what, key, peer, "err", err)
		return
	}
	args := []any{key, peer, "err", err}
	r.mu.Lock()
	if now := time.Now(); now.Sub(r.second) >= time.Second {
		r.second, r.lines = now, 0
	}
	r.lines++
	full := r.lines > FailuresPerSecond
	if full {
		r.skipped++
	} else if r.skipped > 0 {
		args = append(args, "notLogged", r.skipped)
		r.skipped = 0
	}
	r.mu.Unlock()
	if !full {
		r.log.Warn(what, args...)
	}
}

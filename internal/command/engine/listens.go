package engine

// Listens reports whether the client is a monitor, which the idle timeout spares. Any goroutine.
func (s *Session) Listens() bool { return s.state.Load()&flagMonitor != 0 }

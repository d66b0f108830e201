package engine

// KillNormalClients closes the connections of all clients but subscribers, replicas and the primary.
func (e *Engine) KillNormalClients() {
	for _, s := range e.Clients() {
		if s.typeName() == "normal" {
			s.Kill()
		}
	}
}

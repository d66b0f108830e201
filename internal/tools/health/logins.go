package health

// logins reports the first node that cannot log in to others. The cause is usually the same for all.
func (e *examination) logins() {
	for _, n := range e.p.Nodes {
		for _, id := range n.refusedBy {
			if other := e.p.ByID(id); other != nil && other.Up {
				e.add(degraded, n, n.title()+" cannot log in to "+other.Addr+", so the proxy port or searches fail there",
					"Give all nodes the same users, and the same cluster-secret or a masteruser that may do everything", "")
				return
			}
		}
	}
}

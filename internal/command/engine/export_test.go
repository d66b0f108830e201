package engine

// HasClaims reports whether some batch keeps later writes of its keys waiting.
func (e *Engine) HasClaims() bool { return e.order.Any() }

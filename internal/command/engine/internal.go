package engine

import "github.com/skeindb/skein/internal/command"

// An internal connection belongs to another node of the cluster, which has logged in with the
// cluster's internal secret instead of a user's password. It has no ACL user. Redis lets it run
// every command; here it may run only those that slot migrations and searches of all shards need.

// InternalUser is the name that AUTH takes together with the internal secret. No ACL user can have
// it, because it contains a space.
const InternalUser = "internal connection"

const (
	errInternalStandalone = "ERR Cannot authenticate as an internal connection on non-cluster instances"
	errInternalPassword   = "WRONGPASS invalid internal password"
)

// logInInternal runs AUTH for InternalUser.
func (s *Session) logInInternal(c *command.Ctx, secret []byte) {
	var inCluster, ok bool
	if s.e.Node != nil {
		inCluster, ok = s.e.Node.CheckInternalSecret(secret)
	}
	switch {
	case !inCluster:
		c.Error(errInternalStandalone)
	case !ok:
		s.e.Stats.DeniedAuth.Add(1)
		c.Error(errInternalPassword)
	case s.multi.running: // the rest of the transaction was admitted with a user's rights
		c.Error(errNoMultiCmd)
	default:
		s.setLogin(InternalUser, nil, specialInternal)
		c.OK()
	}
}

// IsInternal reports whether the client has logged in with the internal secret. Only the session's
// goroutine calls it.
func (s *Session) IsInternal() bool { return s.special&specialInternal != 0 }

// gateInternal returns the error for a command that an internal connection may not run, or "".
func gateInternal(spec *command.Spec) string {
	if spec.Flags&command.NoAuth != 0 || spec.Full == "ping" || spec.Full == "cluster|syncslots" || spec.Full == "cluster|searchshard" {
		return ""
	}
	return "NOPERM An internal connection has no permissions to run the '" + spec.Full + "' command"
}

package nodelogin

import (
	"crypto/rand"
	"crypto/subtle"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
)

// The refusals have a code of their own, by which a dialer tells them from the WRONGPASS of other servers.
const (
	errMalformed   = "NODELOGIN The message is malformed, or comes out of turn"
	errOtherNode   = "NODELOGIN Another node answers at this address"
	errNotMember   = "NODELOGIN The node that logs in is not a member of this cluster"
	errNeedsSecret = "NODELOGIN This node accepts only nodes that have its cluster-secret"
	errWrongProof  = "NODELOGIN The cluster-secret or password is wrong"
	errNoRights    = "NODELOGIN The user is missing, or masteruser has too few rights for this login"

	errInternalPassword = "WRONGPASS invalid internal password" // Redis's text
)

// attempt is a login between its challenge and its response.
type attempt struct {
	hello
	keys   []key
	agreed []agreement // for each key
}

// LogInNode implements engine.Peers.
func (l *Logins) LogInNode(c *command.Ctx, message []byte) {
	s := engine.SessionOf(c)
	l.mu.Lock()
	a := l.pending[&s.Client]
	delete(l.pending, &s.Client)
	l.mu.Unlock()
	errText := errMalformed
	if h, ok := parseHello(message); ok {
		if a != nil { // the dialer has not accepted the last challenge
			s.RefuseLogin(engine.NodeUserShown)
		}
		errText = l.challenge(c, h)
	} else if a != nil {
		errText = l.finish(c, a, message)
	}
	if errText != "" {
		s.RefuseLogin(engine.NodeUserShown)
		c.Error(errText)
	}
}

// challenge answers a hello, or returns why it is refused.
func (l *Logins) challenge(c *command.Ctx, h hello) (errText string) {
	if errText := l.checkEnds(l.o.View(), &h); errText != "" {
		return errText
	}
	a := &attempt{hello: h, keys: l.keysFor(&h)}
	if len(a.keys) == 0 { // an unknown user looks like one with another password
		a.keys = []key{passwordKey(rand.Text())}
	}
	message, agreed, err := challenge(&h, a.keys)
	if err != nil {
		return errMalformed
	}
	a.agreed = agreed
	l.mu.Lock()
	l.pending[&engine.SessionOf(c).Client] = a
	l.mu.Unlock()
	c.Bulk(message)
	return ""
}

// finish checks a response and logs the session in, or returns why it is refused.
func (l *Logins) finish(c *command.Ctx, a *attempt, response []byte) (errText string) {
	for i, agreed := range a.agreed {
		password, token, ok := agreed.open(response)
		if !ok || a.method == byPassword && passwordKey(password) != a.keys[i] {
			continue
		}
		h, proved := a.hello, a.keys[i]
		check := func(v *model.View, needsKey bool) string {
			if errText := l.checkEnds(v, &h); errText != "" {
				return errText
			}
			if needsKey && !slices.Contains(l.keysFor(&h), proved) {
				return errWrongProof
			}
			if !l.entitled(&h) {
				return errNoRights
			}
			return ""
		}
		s, account := engine.SessionOf(c), l.o.ACL.Find(h.user)
		if errText := check(l.o.View(), true); errText != "" {
			return errText
		}
		switch {
		case h.user == "":
			s.LogInInternal(func(spec *command.Spec) bool { return spec.Flags&command.Peers != 0 })
		case account == nil:
			return errNoRights
		default:
			s.LogIn(account)
		}
		if h.method == bySecret {
			l.accepted.note(h.from, token, proved)
		}
		// A login as a user gives no more than AUTH with that password, and outlasts the password as AUTH does.
		likeAuth := h.method == byPassword && h.user != ""
		l.grant(&s.Client, &h, func(v *model.View) bool {
			return check(v, !likeAuth) == "" || member(v, h.from) != nil && l.accepted.has(h.from, token, l.secretKeys())
		})
		c.OK()
		return ""
	}
	return errWrongProof
}

// checkEnds returns why this node takes no login between these nodes by this method, or "".
func (l *Logins) checkEnds(v *model.View, h *hello) (errText string) {
	switch {
	case h.to != v.Myself().ID:
		return errOtherNode
	case member(v, h.from) == nil:
		return errNotMember
	case h.method == byPassword && !slices.Contains(l.o.Config.ClusterSecrets(), ""):
		return errNeedsSecret
	}
	return ""
}

// keysFor returns the keys that this node accepts now for a hello.
func (l *Logins) keysFor(h *hello) (keys []key) {
	if h.method == bySecret {
		return l.secretKeys()
	}
	hashes, anyPassword := l.o.ACL.PasswordHashes(h.owner)
	for _, hash := range hashes[max(0, len(hashes)-maxKeys):] {
		keys = append(keys, hash)
	}
	if !anyPassword {
		return keys
	}
	// While a password is being introduced, the dialer may need more proof than this node does.
	return slices.Compact([]key{passwordKey(""), passwordKey(l.o.Config.MasterAuth.Get()), passwordKey(l.o.Config.RequirePass.Get())})
}

func (l *Logins) secretKeys() (keys []key) {
	for _, secret := range l.o.Config.ClusterSecrets() {
		if secret != "" {
			keys = append(keys, secretKey(secret))
		}
	}
	return keys
}

// entitled reports whether what a hello proves is enough for the rights that it asks for.
func (l *Logins) entitled(h *hello) bool {
	if h.user != "" && l.o.ACL.Find(h.user) == nil {
		return false
	}
	if h.method == bySecret {
		return true
	}
	owner := l.o.ACL.ByName(h.owner)
	return owner != nil && (owner.Rights() == nil || h.user == h.owner || h.user == "" && l.mayRun(h.owner, "psync ? -1"))
}

// LogInInternal implements engine.Peers.
func (l *Logins) LogInInternal(c *command.Ctx, secret []byte) {
	s, v := engine.SessionOf(c), l.o.View()
	if !acceptsSecret(v, secret) {
		s.RefuseLogin(engine.InternalUserShown)
		c.Error(errInternalPassword)
		return
	}
	s.LogInInternal(func(spec *command.Spec) bool { return spec.Flags&command.SyncsSlots != 0 }) // all that Redis sends
	renewals := v.SecretRenewals
	l.grant(&s.Client, nil, func(v *model.View) bool { return v.SecretRenewals == renewals && needsSecret(v) })
	c.OK()
}

// acceptsSecret reports whether secret is Redis's internal secret, and a member needs it.
func acceptsSecret(v *model.View, secret []byte) bool {
	return needsSecret(v) && subtle.ConstantTimeCompare(secret, v.Secret[:]) == 1
}

func needsSecret(v *model.View) bool {
	return slices.ContainsFunc(v.Nodes, func(n *model.NodeView) bool { return n.UsesSecret })
}

// grant is a login that this node has accepted.
type grant struct {
	hello    *hello // nil after Redis's internal secret
	valid    func(*model.View) bool
	shielded bool // under Logins.mu
}

// grant notes the login of a client, which has just been logged in.
func (l *Logins) grant(client *clients.Client, h *hello, valid func(*model.View) bool) {
	l.mu.Lock()
	l.granted[client] = &grant{hello: h, valid: valid}
	l.mu.Unlock()
	if !valid(l.o.View()) { // Recheck may have run since the last check
		client.Kill()
	}
}

// LoggedOut implements engine.Peers.
func (l *Logins) LoggedOut(client *clients.Client) (abandoned bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	abandoned = l.pending[client] != nil // a challenge lets the dialer test a guess, so it counts as a failed login
	delete(l.pending, client)
	delete(l.granted, client)
	return abandoned
}

// Recheck closes the connections whose login is no longer valid. It does not block.
func (l *Logins) Recheck() {
	var ended []*clients.Client
	l.mu.Lock()
	v := l.o.View()
	for client, g := range l.granted {
		if !g.shielded && !g.valid(v) {
			ended = append(ended, client)
			delete(l.granted, client)
		}
	}
	l.mu.Unlock()
	for _, client := range ended {
		client.Dismiss()
	}
}

// Granted reports whether a client has logged in as a node.
func (l *Logins) Granted(client *clients.Client) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.granted[client] != nil
}

// Trusted reports whether a client is an internal connection that has proved full trust, and not only the right to
// PSYNC. That takes the cluster-secret, or the password of a user who may run ACL SYNC, unless anyone may run that here.
func (l *Logins) Trusted(client *clients.Client) bool {
	l.mu.Lock()
	g := l.granted[client]
	l.mu.Unlock()
	return client.IsInternal() && g != nil && g.hello != nil && (g.hello.method == bySecret || l.trusts(g.hello.owner))
}

// Shield runs a change of passwords or secrets for the command c. If that ends the login of its client, the connection is closed only after the reply.
func (l *Logins) Shield(c *command.Ctx, change func()) {
	s := engine.SessionOf(c)
	l.mu.Lock()
	g := l.granted[&s.Client]
	if g != nil {
		g.shielded = true
	}
	l.mu.Unlock()
	change()
	l.mu.Lock()
	defer l.mu.Unlock()
	if g != nil {
		if g.shielded = !g.valid(l.o.View()); g.shielded {
			s.CloseAfterReply()
		}
	}
}

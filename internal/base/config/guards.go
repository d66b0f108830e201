package config

import (
	"errors"
	"slices"
	"time"
)

// noSecret is the value of cluster-secret-also that admits nodes without a secret.
const noSecret = "none"

// ClusterSecrets returns the secrets that other nodes may use; "" stands for none. The node itself
// uses the first.
func (c *Config) ClusterSecrets() []string {
	list := []string{c.ClusterSecret.Get()}
	switch also := c.ClusterSecretAlso.Get(); also {
	case "":
	case noSecret:
		list = append(list, "")
	default:
		list = append(list, also)
	}
	return list
}

// BusIsOpen reports whether a stranger may be able to join the cluster bus.
func (c *Config) BusIsOpen() bool {
	return slices.Contains(c.ClusterSecrets(), "") && !c.TLSCluster.Get() && !c.ClusterBusTrusted.Get()
}

// guards are combinations of settings that look like a protection and are none. A node does not start
// with one, and CONFIG SET refuses to make one. get returns the value of a directive as text.
var guards = []struct {
	names  []string
	broken func(get func(name string) string) bool
	why    string
}{
	{[]string{"metrics-user", "metrics-password"},
		func(get func(string) string) bool { return get("metrics-user") != "" && get("metrics-password") == "" },
		"metrics-user is set but metrics-password is not, so the name alone would open metrics-port. Set both or neither"},
	{[]string{"cluster-secret"},
		func(get func(string) string) bool { return get("cluster-secret") == noSecret },
		`cluster-secret "none" would be a secret that anyone can guess. Use "" for no secret, or a long random string`},
	{[]string{"tls-auth-clients-user", "tls-auth-clients"},
		func(get func(string) string) bool {
			return get("tls-auth-clients-user") != "off" && get("tls-auth-clients") == "no"
		},
		"tls-auth-clients-user is set but tls-auth-clients is no, so no client would be asked for the certificate that names its user. Set tls-auth-clients to yes or optional"},
}

// checkGuards returns an error if the settings would be half-configured after the changes, with the
// name of a change that causes it. Without changes it checks the present settings.
func (c *Config) checkGuards(changes []change) (name string, err error) {
	get := func(name string) string {
		d := c.byName[name]
		value := d.kind.load()
		for _, ch := range changes {
			if ch.d == d {
				value = ch.new
			}
		}
		return d.kind.format(value)
	}
	for _, g := range guards {
		i := slices.IndexFunc(changes, func(ch change) bool { return slices.Contains(g.names, ch.d.Name) })
		if (changes == nil || i >= 0) && g.broken(get) {
			if i >= 0 {
				name = changes[i].asked
			}
			return name, errors.New(g.why)
		}
	}
	return "", nil
}

// LoginTime returns how long a connection to a port for clients has to log in, or 0 for no limit.
// There is none by default, because pools open connections long before they use them.
func (c *Config) LoginTime() time.Duration {
	return time.Duration(max(c.LoginTimeout.Get(), 0)) * time.Second
}

// RequestTime returns how long a connection to the bus or metrics-port has for a request, or 0 for no limit.
func (c *Config) RequestTime() time.Duration {
	if c.LoginTimeout.Get() < 0 {
		return 10 * time.Second
	}
	return c.LoginTime()
}

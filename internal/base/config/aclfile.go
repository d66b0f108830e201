package config

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// The ACL file is read and written here, next to the configuration file, so that it is
// replaced just as safely. Package acl knows what its lines mean.

// ReadACLFile returns the text of the ACL file.
func (c *Config) ReadACLFile() ([]byte, error) {
	text, err := os.ReadFile(c.Path(c.ACLFile.Get()))
	return cleanText(text), err
}

// RereadACLFile returns the text of the ACL file that the next start will read, if there is one.
func (c *Config) RereadACLFile() ([]byte, error) {
	name := c.Startup(c.Directive("aclfile")).Value
	if name == "" {
		return nil, nil
	}
	if isSpecial(c.Path(name)) {
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	text, err := os.ReadFile(c.Path(name))
	return cleanText(text), err
}

// WriteACLFile replaces the ACL file. The new file is durable when WriteACLFile returns.
func (c *Config) WriteACLFile(text []byte) error { return replaceFile(c.Path(c.ACLFile.Get()), text) }

// ReplaceSecret replaces a file that only its owner may read. The new file is durable
// when ReplaceSecret returns.
func ReplaceSecret(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE, 0o600) // replaceFile keeps these permissions
	if err != nil {
		return err
	}
	f.Close()
	return replaceFile(path, text)
}

// ofOneNode lists the directives that belong to a single node: what it is, where it is,
// and who may use it. An entry that ends in a dash stands for all directives that begin
// with it.
var ofOneNode = []string{"port", "tls-port", "bind", "bind-source-addr", "dir", "dbfilename", "availability-zone", "cluster-announce-", "replica-announce-",
	"slave-announce-", "cluster-replica-no-failover", "cluster-slave-no-failover", "cluster-acl-sync", "cluster-sync-settings", "requirepass", "enable-"}

// mayShare checks the names in cluster-sync-settings.
func (c *Config) mayShare(names string) error {
	for name := range strings.FieldsSeq(strings.ToLower(names)) {
		d := c.byName[name]
		switch {
		case d == nil:
			return fmt.Errorf("'%s' is not a directive", name)
		case d.Has(Immutable), slices.ContainsFunc(ofOneNode, func(own string) bool {
			return name == own || strings.HasSuffix(own, "-") && strings.HasPrefix(name, own)
		}):
			return fmt.Errorf("'%s' is specific to each node and cannot be shared", name)
		}
	}
	return nil
}

// SyncedName returns the name under which cluster-sync-settings lists a directive, or "".
func (c *Config) SyncedName(d *Directive) string {
	for name := range strings.FieldsSeq(strings.ToLower(c.ClusterSyncSettings.Get())) {
		if c.byName[name] == d {
			return name
		}
	}
	return ""
}

// Values returns the values of all directives by their names.
func (c *Config) Values() map[string]string {
	values := map[string]string{}
	c.Settled(func() {
		for _, d := range c.table {
			values[d.Name] = d.Value()
		}
	})
	return values
}

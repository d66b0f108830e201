package client

import (
	"context"
	"errors"
	"fmt"
)

// ErrProxyPort says that an address is a proxy port, and that the cluster behind it cannot be reached.
var ErrProxyPort = errors.New("is the proxy port of a cluster")

// ProxyNode returns what a proxy port says about its node, or nil for any other port.
func (c *Conn) ProxyNode() (map[string]string, error) {
	info, err := c.Info("proxy")
	if node := info["proxy_node"]; node != "" {
		return Pairs(node), nil
	} else if err == nil {
		info, err = c.Info("server")
	}
	if err == nil && info["skein_version"] != "" && info["redis_mode"] == "standalone" { // 0.4.0 has no INFO proxy
		var hides bool
		hides, err = c.hidesClusterMode()
		if hides {
			return map[string]string{"run_id": info["run_id"], "port": info["tcp_port"], "tls_port": info["tcp_port"]}, nil
		}
	}
	if Refused(err) { // the caller's own commands will tell whether that matters
		err = nil
	}
	return nil, err
}

// hidesClusterMode reports whether INFO denies the cluster mode that the node is configured for. An ordinary port
// never does, even if it gives Sentinel clients the redis_mode standalone.
func (c *Conn) hidesClusterMode() (bool, error) {
	info, err := c.Info("cluster")
	if err != nil || info["cluster_enabled"] == "1" {
		return false, err
	}
	v, err := c.Ask(ReplyTime, "CONFIG", "GET", "cluster-enabled")
	return len(v.Elems) == 2 && v.Elems[1].Text() == "yes", err
}

// Resolve returns the ordinary port of the cluster node whose proxy port is at addr. For any other
// port, and with an error, it returns addr.
func (l Login) Resolve(ctx context.Context, addr string) (string, error) {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	c, err := l.Open(ctx, addr)
	if err != nil {
		return addr, err
	}
	defer c.Close()
	node, err := c.ProxyNode()
	if err != nil {
		return addr, fmt.Errorf("%s: INFO: %w", addr, err)
	} else if node == nil {
		return addr, nil
	}
	port := node["port"]
	if c.Conn.(*boundConn).secure() {
		port = node["tls_port"]
	}
	ordinary := PeerAddr(addr, node["ip"], port)
	if port == "0" {
		err = errors.New("only one of the two ports uses TLS")
	} else if c, err = l.Open(ctx, ordinary); err == nil {
		err = c.checkIs(node)
	}
	if err != nil {
		return addr, fmt.Errorf("%s %w, and the node's ordinary port %s cannot be used (%v); name the ordinary port of a node", addr, ErrProxyPort, ordinary, err)
	}
	return ordinary, nil
}

// checkIs returns an error unless c leads to the node. Behind a port mapping, its address may be another server's.
func (c *Conn) checkIs(node map[string]string) error {
	info, err := c.Info("server")
	if err != nil || node["id"] == "" && info["run_id"] == node["run_id"] {
		return err
	}
	table, err := c.Table()
	if err == nil && table.Myself().ID != node["id"] {
		err = errors.New("another server answers there")
	}
	return err
}

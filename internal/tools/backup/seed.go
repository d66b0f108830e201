package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/cmdline"
)

// noSlots refuses a node outside a working cluster. Its empty backup would become the latest one,
// silence the alert, and let the real backups be pruned.
func noSlots(addr string) error {
	return fmt.Errorf("%s knows no assigned slots: its cluster is not formed yet, or the node was removed from it", addr)
}

// findSeed sets r.seed, and returns what that node knows of its cluster. The seed is the node that
// was named, unless that is down or has left its cluster and --fallback or the archive names another one.
func (r *recorder) findSeed(ctx context.Context) ([]client.Node, error) {
	r.seed = r.source
	nodes, err := r.login.Nodes(ctx, r.source)
	if errors.Is(err, client.ErrProxyPort) && !r.Follow && len(r.Fallbacks) == 0 {
		r.out.Linef("Warning: %v. Using the proxy port, which works only while the cluster has one shard.", err)
		return nil, nil
	} else if client.Refused(err) || err == nil && serves(nodes) {
		return nodes, err
	}
	problem := err
	if err == nil {
		problem = noSlots(r.source)
	}
	if addr, others := cmdline.FirstMember(ctx, r.login, r.Fallbacks); addr != "" {
		r.out.Linef("Warning: %v. Using %s.", problem, addr)
		r.seed = addr
		return others, nil
	}
	if last, _ := (&archive.Watcher{Archive: r.archive}).Latest(ctx); last != nil && last.Source == r.source {
		for _, s := range last.Streams {
			if others, ok := r.continues(ctx, s); ok {
				r.out.Linef("Warning: %v. Using %s, a node of the last backup.", problem, s.Node)
				r.seed = s.Node
				return others, nil
			}
		}
	}
	if err == nil && r.Follow { // the polls wait until the cluster is formed
		return nodes, nil
	}
	return nil, problem
}

// serves reports whether nodes, as Login.Nodes returns them, are a standalone server or have slots.
func serves(nodes []client.Node) bool {
	return nodes == nil || slices.ContainsFunc(nodes, func(n client.Node) bool { return len(n.Slots) > 0 })
}

// continues reports whether the node of a stream still has its replication history. The address
// alone proves nothing, because it may belong to another cluster by now.
func (r *recorder) continues(ctx context.Context, s archive.Stream) (nodes []client.Node, ok bool) {
	ctx, hangUp := context.WithTimeout(ctx, askTime)
	defer hangUp()
	c, err := r.login.Open(ctx, s.Node)
	if err != nil {
		return nil, false
	}
	info, err := c.Info("replication")
	if err != nil || info["master_replid"] != s.ReplID && info["master_replid2"] != s.ReplID {
		return nil, false
	}
	nodes, err = r.login.Nodes(ctx, s.Node)
	return nodes, err == nil && serves(nodes)
}

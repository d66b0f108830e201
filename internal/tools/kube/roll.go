package kube

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/tools/health"
)

// nextPod returns the outdated pod to replace now, or why none may be replaced. It returns nil and no
// error if no pod is outdated. look inspects the cluster through the node at an address.
//
// No pod goes while an updated one is unhealthy, so a template that does not work costs one pod. Otherwise
// broken pods go first, because the new template may repair them, and a ready pod only while all are ready.
func nextPod(pods []pod, look func(addr string) *health.Picture) (*pod, error) {
	find := func(match func(pod) bool) *pod {
		if i := slices.IndexFunc(pods, match); i >= 0 {
			return &pods[i]
		}
		return nil
	}
	next := find(func(p pod) bool { return p.outdated })
	if next == nil {
		return nil, nil
	}
	if p := find(func(p pod) bool { return p.version == "" }); p != nil { // its node may still look healthy
		return nil, fmt.Errorf("pod %s is terminating or missing", p.name)
	}
	// If no old pod can start, the updated ones may not become ready before those are replaced. They only have to answer then.
	allBroken := find(func(p pod) bool { return p.outdated && p.running }) == nil
	if p := find(func(p pod) bool { return !p.outdated && !p.ready && !(allBroken && p.running && look(p.addr).Cluster) }); p != nil {
		return nil, fmt.Errorf("pod %s is not ready with the new template, so no other pod is replaced. Correct the template or, if that pod waits for a broken one, delete the broken pod", p.name)
	}
	if p := find(func(p pod) bool { return p.outdated && !p.running }); p != nil {
		return p, nil
	}
	next = cmp.Or(find(func(p pod) bool { return p.outdated && !p.ready }), next)
	seed := find(func(p pod) bool { return p.ready })
	if seed == nil {
		seed = next
	}
	cluster := look(seed.addr)
	if !cluster.Cluster {
		return nil, fmt.Errorf("cannot inspect the cluster through pod %s: %s", seed.name, cluster.Verdict)
	}
	if next.ready {
		if p := find(func(p pod) bool { return nodeOf(cluster, p) == nil }); p != nil { // readiness lags behind
			return nil, fmt.Errorf("pod %s does not answer as a member of the cluster", p.name)
		}
		// Primaries go last, so that each hands over once, and to a node of the new release.
		if p := find(func(p pod) bool { return p.outdated && !ownsSlots(cluster, p) }); p != nil {
			next = p
		}
	}
	err := checkStop(cluster, *next)
	if err == nil {
		return next, nil
	}
	if p := find(func(p pod) bool { return p.outdated && !p.ready && checkStop(cluster, p) == nil }); p != nil {
		return p, nil
	}
	return nil, err
}

// checkStop returns an error if the cluster cannot spare a running pod.
func checkStop(cluster *health.Picture, p pod) error {
	if n := nodeOf(cluster, p); n != nil {
		if err := cluster.CheckStop(n); err != nil {
			return fmt.Errorf("pod %s must not restart now: %w", p.name, err)
		}
	} else if cluster.Unserved {
		return fmt.Errorf("pod %s does not answer, and the cluster may need it: %s", p.name, cluster.Verdict)
	}
	return nil
}

// nodeOf returns the member that answers at a pod's address, or nil.
func nodeOf(cluster *health.Picture, p pod) *health.Node {
	for _, n := range cluster.Nodes {
		if n.Addr == p.addr && n.Running() {
			return n
		}
	}
	return nil
}

func ownsSlots(cluster *health.Picture, p pod) bool {
	return slices.ContainsFunc(cluster.Shards, func(s health.Shard) bool { return s.Count > 0 && cluster.Nodes[s.Primary].Addr == p.addr })
}

package clusteradmin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/tools/health"
)

// topology is the shape that fit gives a cluster, by the addresses of its nodes.
type topology struct {
	shards    [][]string
	witnesses []string
}

// parseTopology reads the arguments of fit: for each shard its addresses, separated by commas.
func parseTopology(args, witnesses []string) (topology, error) {
	want := topology{make([][]string, len(args)), witnesses}
	for i, a := range args {
		want.shards[i] = strings.Split(a, ",")
		if err := normalize(want.shards[i]); err != nil {
			return want, err
		}
	}
	if err := normalize(witnesses); err != nil {
		return want, err
	}
	return want, normalize(want.addrs())
}

// groups returns the shards, and each witness as a shard of its own. That is how a witness joins and
// leaves; it only gets no slots.
func (want topology) groups() [][]string {
	return slices.AppendSeq(slices.Clone(want.shards), slices.Chunk(want.witnesses, 1))
}

func (want topology) addrs() []string { return slices.Concat(want.groups()...) }

// seats gives the first node of each shard its slots.
func (want topology) seats() (all []seat) {
	for i, s := range want.shards {
		primary := len(all)
		for k, addr := range s {
			all = append(all, seat{addr: addr, primary: primary})
			if k == 0 {
				all[primary].slots = health.Range{i * health.SlotCount / len(want.shards), (i+1)*health.SlotCount/len(want.shards) - 1}
			}
		}
	}
	for _, addr := range want.witnesses {
		all = append(all, seat{addr: addr, primary: len(all), witness: true})
	}
	return all
}

// checkWitnesses returns an error if a node is listed in a role that its cluster-witness contradicts.
// A node that does not answer is reported by the steps that need it.
func (t *tool) checkWitnesses(want topology, addrs []string) error {
	for _, addr := range addrs {
		info, err := t.clusterInfo(addr)
		switch is, listed := info["cluster_witness"] == "yes", slices.Contains(want.witnesses, addr); {
		case err != nil:
		case is && !listed:
			return fmt.Errorf("%s has cluster-witness yes and cannot be part of a shard. Name it with --witness", addr)
		case listed && !is:
			return fmt.Errorf("--witness: %s is not a witness. Start it with cluster-witness yes", addr)
		}
	}
	return nil
}

package cluster_test

import (
	"github.com/skeindb/skein/internal/cluster"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodesconf"
)

func init() {
	cluster.SaveAndLoad = func(c *model.NodesConf) (*model.NodesConf, []string, error) {
		return nodesconf.Parse(nodesconf.Encode(c), false)
	}
}

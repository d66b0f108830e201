package protocol_test

import (
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodesconf"
	"github.com/skeindb/skein/internal/cluster/protocol"
)

func init() {
	protocol.SaveAndLoad = func(c *model.NodesConf) (*model.NodesConf, []string, error) {
		return nodesconf.Parse(nodesconf.Encode(c), false)
	}
}

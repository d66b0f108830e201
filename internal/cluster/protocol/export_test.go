package protocol

import "github.com/skeindb/skein/internal/cluster/model"

// SaveAndLoad passes a configuration through the text of nodes.conf. Package nodesconf imports this
// one, so only the external tests can supply it.
var SaveAndLoad func(*model.NodesConf) (c *model.NodesConf, skipped []string, err error)

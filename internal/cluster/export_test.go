package cluster

// SaveAndLoad passes a configuration through the text of nodes.conf. Package nodesconf imports this
// one, so only the external tests can supply it.
var SaveAndLoad func(*NodesConf) (c *NodesConf, skipped []string, err error)

// Package membership knows which nodes are in the cluster and which of them are alive.
//
// Table and Links hold the nodes and their connections. The other parts of the state machine are built
// on these two. Admission adds and removes nodes, and Identity keeps those of other clusters out. Gossip
// spreads what is known. Detector turns silence into suspicion, and the suspicion of a majority into
// FAIL. Watch makes that quicker for a primary with replicas.
package membership

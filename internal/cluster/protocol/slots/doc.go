// Package slots knows who owns each slot, and which slots are moving.
//
// Table is the map from slots to nodes. Claims changes it when a node claims slots with a newer
// configEpoch, and Commands when an operator says so. Markers has the slots that are migrating or
// importing. Guard protects the keys of a migration that was interrupted.
//
// A node that owns slots has a "seat": it counts towards the size of the cluster, and it votes unless
// there is a voter list.
package slots

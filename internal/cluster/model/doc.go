// Package model has the values that enter and leave the cluster's state machine (package cluster): IDs
// and slot sets, bus messages, settings, inputs and commands, the Ready that a step returns, and the
// View that the rest of the server reads. It also encodes the payloads of Skein's own messages.
//
// Comments call the local node "self", and the node timeout "T".
package model

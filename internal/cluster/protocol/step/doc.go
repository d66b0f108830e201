// Package step has what the parts of the cluster's state machine share during a step: the Env that they
// read, and the Effects in which they record what they want done. No part saves, sends or logs anything
// itself.
package step

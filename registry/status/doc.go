// Package status computes the current state of a cluster, without I/O: from the
// registry's records, from gossip, and from the time.
//
// [Timeouts.Judge] decides whether a machine that is missing is dead. The engine moves
// units by it, and the API shows it, so that both say the same. [Snapshot] holds units
// and machines in the API's types. [Answers] are the calls that it answers by itself,
// both for a running cluster and for a saved one.
package status

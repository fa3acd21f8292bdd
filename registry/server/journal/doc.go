// Package journal merges the journals of the cluster's machines, in the order of time.
//
// A control machine asks each machine that may have entries, and follows units as they move.
// Reading a machine's own journal is left to its [Reader].
package journal

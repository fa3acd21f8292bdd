// Package journal merges the journals of the cluster's machines, in the order of time.
//
// A control machine asks each machine that may have entries, and follows units as they move.
// In place of a lost machine it asks the log hosts of that machine's last lines, which it also chooses.
// Reading a machine's own journal is left to its [Reader], and storing copies to [Copies].
package journal

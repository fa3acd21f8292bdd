// Package recovery holds back units with data on the only control machine after a boot, until that
// knows that the cluster was not recovered on the machine with the copy of the registry.
//
// A silent second machine may be off, or may be serving newer data behind a broken network. Only its
// answer or an operator can tell. Giving way to a recovered cluster is the daemon's job.
package recovery

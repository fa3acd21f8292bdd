// Package snapshots answers the calls about the cluster's whole state: snapshots, backups, and
// simulations of changes to it.
//
// The file formats are left to packages snapshot and backup, and the simulation to the engine.
package snapshots

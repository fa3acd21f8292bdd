// Package keeper is the per-machine service that keeps copies of replicated volumes.
//
// Each dataset has a directory in the machine's pool:
//
//	state         the latest term that the machine was told of
//	arrival/      on a standby: an empty file, whose name has the copy's age and the snapshot that is arriving
//	live/         only on the holder: a writable subvolume, with a directory for each volume
//	snapshots/ID  read-only snapshots of it, taken here or received
//	kept/ID       snapshots with writes that a later holder doesn't have; only a person deletes them
//	history/NAME  snapshots to restore volumes from, taken here or received; package registry/volume/history has their rules
//	incoming/     one of those, while it arrives
//	ledger        which of them a holder has deleted, and what the last scrub has found
//	backup/       the snapshot that restic is reading, and the backups that it has unpacked
//
// The holder sends each standby the difference to the last snapshot that both have. A standby takes
// streams only from the holder of the term that it knows. Who that is, package engine/volume/replica decides.
//
// The holder also sends heartbeats, which the standbys answer with promises; package fence keeps its
// units running on them. And it confirms writes for the ingress, with rounds that begin at once.
//
// The decisions on which safety rests are in package protocol. ../README.md explains them.
package keeper

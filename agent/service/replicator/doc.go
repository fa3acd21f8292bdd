// Package replicator is the per-machine service that keeps copies of replicated volumes.
//
// Each dataset has a directory in the machine's pool:
//
//	state         the latest term that the machine was told of
//	arrival/      on a standby: an empty file, whose name has the copy's age and the snapshot that is arriving
//	live/         only on the primary: a writable subvolume, with a directory for each volume
//	snapshots/ID  read-only snapshots of it, taken here or received
//	kept/ID       snapshots with writes that a later primary doesn't have; only a person deletes them
//	history/NAME  snapshots to restore volumes from, taken here or received; see package registry/volume/history
//	incoming/     one of those, while it arrives
//	ledger        which of them a primary has deleted, and what the last scrub has found
//	backup/       the snapshot that restic is reading, and the backups that it has unpacked
//
// The primary sends each standby the difference to the last snapshot that both have. A standby takes
// streams only from the primary of the term that it knows. Who that is, package engine/controller/volume/replica
// decides.
//
// The primary also sends heartbeats, which the standbys answer with promises; package fence keeps its
// units running on them. And it confirms writes for the ingress, with rounds that begin at once.
//
// # The safety core
//
// README.md argues that a volume has one writer, and that no confirmed write is lost. The decisions on which
// that rests are in package protocol. These files carry them out, and can be read without the others:
//
//	dataset.go, report.go                  follow an order, and report the result
//	disk.go, state.go, arrival.go          what is durable on this machine
//	line.go, age.go                        a replica's ancestry and age, by which the leader chooses one
//	send.go, peer.go, progress.go          the primary's rounds
//	receive.go                             the standby's side of a round
//	confirm.go, barrier.go, flush.go       when a write counts as durable
//	heartbeat.go, promise.go               the primary's lease from its standbys
//	stall.go, diskwatch.go, broken.go      a machine that can't go on
//
// # The other files
//
//	service.go, calls.go, slow.go          the process, and the calls that clusterd passes on
//	parts.go, view.go, layout.go           the parts of a dataset, and what they may use of it
//	backup*.go                             backups, their expiry and tests, and volumes that await a restore
//	history*.go                            the snapshots to restore from, and their copying to standbys
//	restore*.go                            restores from a snapshot or a backup
//	volumes.go, links.go, statedir.go      a volume's first data, and the link by which containers find it
//	join.go, inherit.go                    volumes that change their dataset
//	scrub.go, lastcopy.go                  the search for damage
//	quota.go, share.go                     the limit DataMax=, and the free space that DataFree= reserves
//	pressure.go, usage.go, fullstandby.go  a pool that runs out of space
//	leftout.go, holes.go                   what btrfs streams can't carry
//
// All parts of a dataset share its lock. Backups, the history and restores see the dataset only through the
// interfaces in view.go.
//
// # Space and damage
//
// A machine keeps at least space.HeadroomBytes free in a pool file, and deletes snapshots below
// space.LowBytes. Once the pool is full, a standby takes only increments that free more than they add, and
// a primary stops keeping deleted data for a standby that is away, which then needs a whole new copy.
//
// A scrub covers the pool's whole file system, and begins again after a reboot. A standby's damaged
// snapshot is sent again. If the primary's snapshot is damaged, an export reads another machine's copy.
//
// After a restore or a check has failed to unpack a backup, the dataset's next backups are read back in
// full until one is sound. That does not follow a restore on another cluster, into another set, or while
// the primary was lost. A primary's restore reads directories from restic's cache, and can miss damage to
// them; verification does not use that cache.
package replicator

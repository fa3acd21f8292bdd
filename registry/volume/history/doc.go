// Package history has the rules for the snapshots that a volume can be restored from: their names,
// when one is due, how long it is kept, and which one a time means. It does no I/O.
//
// Package agent/service/replicator takes and deletes the snapshots. Those that replication sends are
// separate; see registry.SnapshotID.
package history

// Package operation decides the steps of a move, an import, a restore or a rollback of volumes.
//
// An operation is a record with the phases prepare, stop, act and start. After a failure or a
// cancellation, undo comes before start. [Plan] returns the next step: a transaction, or a [Task]
// for a machine, whose result [Record] turns into a transaction. Each task can be repeated, so a new
// leader continues from the record alone.
//
// The package does no I/O and reads no clock; engine/task/volumeoperations is its shell.
//
// In prepare the units still run: backups are downloaded, the machines lock the volumes, and the target of
// a move is checked. In act the data is copied or replaced, and the result reaches the standbys. A move
// deletes the old copy only after start, and keeps it as a duplicate if it has changed since it was copied.
// The move of a replicated volume is a hand-over, and needs no lock.
//
// While an operation has a volume, a second operation and volume rm are refused, and so is a start or an
// apply that would start or replace one of its units. Backups wait for the locks to end, and merges and
// splits of datasets wait for the phase start.
//
// If the target of a move is lost, the units start where they were, unless they were already told to start
// there. If the source is lost, the move is undone, unless all data has arrived. If the primary is lost in
// act, the next primary finishes a restore, while an import fails with either the old content or the whole
// archive. An import also fails if its volume moves meanwhile, or if its client leaves before the archive's
// end.
package operation

// Package operation decides the steps of a move, an import, a restore or a rollback of volumes.
//
// An operation is a record with the phases prepare, stop, act and start. After a failure or a
// cancellation, undo comes before start. [Plan] returns the next step: a transaction, or a [Task]
// for a machine, whose result [Record] turns into a transaction. Each task can be repeated, so a new
// leader continues from the record alone.
//
// The package does no I/O and reads no clock; registry/server/volumes/operations is its shell.
package operation

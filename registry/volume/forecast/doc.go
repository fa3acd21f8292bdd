// Package forecast says in words what a change of units does to data. It does no I/O.
//
// [Effects] compares the volumes and directories of the units before and after the change, so a
// risk is named when it begins, and not again at each later change.
//
// [ProtectedUnits] finds the units whose standbys or backups would lack data outside their volumes.
//
// Package group decides which volumes and settings belong together.
package forecast

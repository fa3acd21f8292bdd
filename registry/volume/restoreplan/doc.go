// Package restoreplan decides which volumes a restore replaces, and with which backups.
//
// [Select] turns a set, some units or the whole cluster into applications with their volumes.
// [Choose] takes an application's backups from the lists of their repositories, so that volumes
// which were backed up together come back from one instant. [Draft] makes an operation of them.
//
// The package does no I/O. Package operation carries a plan out.
//
// An application's volumes get their latest backups instead of the newest complete one, with a warning, if
// their schedules differ, if no backup is complete, or if all of them have later backups and some of those
// lack restic's tag together=.
package restoreplan

// Package lastbackup has the calls that back up volumes before they are deleted.
//
// A last backup needs no unit: the control machine sends the repository's secret to the primary. Each
// deletion of a volume that has backups makes one, unless its request has [AllowNone]. A client calls
// [Call] first, so that all volumes get one mark, and a long upload shows its progress. The deletion
// then finds the data unchanged, and sends nothing.
//
// The handlers are in registry/server/volumes/replica, and the primary's side is in the keeper.
package lastbackup

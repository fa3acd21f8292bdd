// Package offsite keeps backups of the cluster in a restic repository.
//
// A backup is one snapshot with the registry, as clusterctl backup writes it, and one for each
// pushed image in use. All are encrypted for the admin's keys before restic gets them, so restic
// can't find what is unchanged. Instead, the tags of the registry's snapshot name the images'
// snapshots, and later backups name the same ones (catalog.go).
//
// The leader's [Scheduler] decides when a [Job] is due. The job runs outside clusterd's sandbox,
// which could not write to a directory. [Find] reads a backup; package restore restores it.
package offsite

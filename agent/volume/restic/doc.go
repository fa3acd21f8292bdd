// Package restic runs restic(1) for backups of volumes.
//
// [Parse] reads a repository from a secret, and refuses whatever could make restic run a command.
// Each backup is one restic snapshot of one volume, with the host "clusterd" and the volume's name
// as a tag and as its top directory. [Next] asks systemd for the time of the next one.
// A writer first calls [Repository.Open]. [Labels] say whose series a snapshot is in, and [Expired]
// which ones BackupKeep= deletes. Each run ends at an error that restic would retry in vain.
//
// What is backed up, and when, is left to package replicator.
//
// The package is tested with restic 0.14 and 0.20. Plain restic takes a snapshot that is dated in the
// future for the latest; this package puts each snapshot after its parent instead. A repository whose
// creation was interrupted is created again. With sftp: or s3:, a newer restic refuses that, and the error
// names the files to delete.
package restic

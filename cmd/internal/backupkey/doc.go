// Package backupkey reads the key or the passphrase with which a user opens a cluster's backup, for
// clusterd restore and clusterctl machine add --restore. The formats are package backup's.
package backupkey

// Package backuplist declares the calls that list the backups of volumes in their repositories.
package backuplist

// Package backupcmd has the commands that save a cluster to a file: backup and snapshot.
package backupcmd

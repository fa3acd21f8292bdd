// Package keptbackup finds and ends the backups that clusterctl machine upgrade leaves on this computer
// with their key beside them. Whoever reads one has the cluster's keys and secrets.
//
// Only a backup that has a file with its end is ever deleted. Making backups is left to package backupcmd.
package keptbackup

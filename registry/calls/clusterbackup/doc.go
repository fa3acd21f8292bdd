// Package clusterbackup declares the calls about the scheduled backup of the cluster.
//
// Package registry/server/clusterbackups answers them. The leader makes the backups.
package clusterbackup

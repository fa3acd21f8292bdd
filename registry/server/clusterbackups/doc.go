// Package clusterbackups sets, shows and ends the schedule of the cluster's backups.
//
// It only writes the schedule. The leader follows it, and writes the result.
package clusterbackups

// Package backupcalls declares the API calls about backups: the lists of repositories, the schedule of
// the cluster's own backup, and trials of stored credentials.
//
// Each subject has a file. The handlers are below registry/server.
package backupcalls

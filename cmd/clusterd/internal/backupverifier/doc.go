// Package backupverifier has the backup repositories read, one share at a time, while this machine leads.
//
// It finds the repositories that volumes and the cluster are backed up to, keeps a record of each,
// and asks a machine that writes to one to read the share that is due. That machine goes on when the
// leader changes, and the next leader asks it for the result.
//
// What is due, and what the results mean, is left to package verification.
package backupverifier

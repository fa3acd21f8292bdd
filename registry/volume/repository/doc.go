// Package repository decides which restic repository a cluster writes to, and who creates it.
//
// Before each backup, a machine reports what it finds at the repository's location with
// [SightCall]. [Judge] compares that with the cluster's record. restic takes no lock when it creates
// a repository, and can't tell a first use from a share that is not mounted; the record does both.
//
// Running restic is left to package restic, and storing the record to package repositories.
package repository

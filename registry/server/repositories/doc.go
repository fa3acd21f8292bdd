// Package repositories keeps the cluster's records of backup repositories.
//
// Each sighting is judged and stored in one transaction. The rules are in package repository.
package repositories

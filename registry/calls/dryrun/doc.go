// Package dryrun declares the dry runs of moves, and of changes to secrets and volumes.
//
// Each call makes the checks of the call that it is named after, returns the same errors, and changes
// nothing. The dry runs of apply and of releases are in package registry/api.
package dryrun

// Package dryrun declares the dry runs of moves, and of changes to secrets and volumes.
//
// Each call makes the checks of the call that it is named after, returns the same errors, and changes
// nothing. It has a path of its own, because an older clusterd would ignore a new field of the request
// and make the change. The dry runs of apply and of releases are in package registry/api.
package dryrun

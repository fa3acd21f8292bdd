// Package ownership decides which set a volume, network, name, secret or port belongs to.
//
// Volumes and secrets outlive their units, so they record their set, and ports are granted to a
// set. Networks and names belong to the sets whose units use them. A [Ledger] reads all that from
// a view of the registry, and judges what package unit/confine says a deployer's unit needs.
//
// The package is pure: it returns guards and operations, and its callers commit them.
package ownership

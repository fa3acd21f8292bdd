// Package ownership decides which set a volume, network, name, secret, port, host or
// floating address belongs to.
//
// Volumes and secrets outlive their units, so they record their set, and ports are granted to a
// set. Networks and names belong to the sets whose units use them. A [Ledger] reads all that from
// a view of the registry, and judges what package unit/confine says a deployer's unit needs.
//
// Hosts and floating addresses are exclusive for operators, too: see [Claims].
//
// The package is pure: it returns guards and operations, and its callers commit them.
package ownership

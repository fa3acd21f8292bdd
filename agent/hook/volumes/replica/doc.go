// Package replica is the hook that lets a unit have a replicated volume only on the machine
// that holds it.
//
// It passes the machine's orders from the registry to the service in package replica/replicator, with
// the volumes that units use, and writes the service's reports back. On a machine without
// replicated volumes it never starts the service.
package replica

// Package replica is how clusterd talks to the service that keeps this machine's copies of
// replicated volumes.
//
// Both sides send their whole state as one line of JSON whenever it changes: [Orders] from the
// hook in package hook/volumes/replica, and [Reports] from package replicator. Without a connection
// the service goes on with its last orders.
//
// README.md explains the whole protocol of replication, and why it is safe.
package replica

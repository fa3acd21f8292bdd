// Package conntrack lists and deletes the IPv4 entries of the kernel's connection tracking.
//
// An entry holds the address translation of its connection. If a live connection loses its entry,
// the answers no longer reach the caller's socket, and a caller that only waits is never told.
// Callers use their ports again at any moment, so [Forget] takes care to spare an entry's successor.
// Which entries are out of date is for packages bridge and balancer to decide.
package conntrack

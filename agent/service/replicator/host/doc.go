// Package host is what the replicator needs of its machine, apart from the clock and from ordinary
// files: subvolumes, durability, other machines, containers and random numbers.
//
// [System] is the real machine. Package hostsim has a simulated one.
package host

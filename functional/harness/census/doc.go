// Package census counts what a lab's cluster has accumulated, so that a test can tell a leak from a plateau.
//
// [Take] counts the keys of etcd, and the files, nft rules, mounts, links, units, descriptors and goroutines of all
// machines, by kind. [Compare] names the kinds that differ between two counts, each with its listed [Reason] if it
// has one. [Measure] reads the memory and the work of one machine's daemons.
//
// It looks from outside, as root could on a server. Only clusterd tells its heap and its goroutines.
package census

// Package replication tests replicated volumes: standbys, failovers and confirmed writes. Its
// campaigns look for lost data under random faults.
package replication

// Package hostsim simulates the machines of package host, for tests that need neither root nor
// real time. It runs under testing/synctest.
//
// A [Disk] is a directory on tmpfs, which stands for the page cache, and a tree in memory, which is
// what a power cut leaves. Programs use ordinary file calls on the directory. As on btrfs, their
// writes count as a change of a subvolume only once they are flushed. Owners, times and extended
// attributes are not kept, and nothing stops a write to a read-only snapshot.
//
// A [Network] hands requests directly to the handlers of its machines. All delays follow from its
// seed, and differ from each other, so that one goroutine runs at a time.
package hostsim

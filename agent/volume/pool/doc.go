// Package pool is the btrfs file system in which a machine keeps replicated volumes.
//
// [Open] mounts the disk of Pool= at the pool's directory. Without one it uses the directory as it
// is if that is on btrfs, and otherwise mounts a preallocated file there, which [Pool.Reserve]
// grows and [Pool.Shrink] shrinks. The other functions work on subvolumes, with the program btrfs
// or, where they are called often, with its system calls.
//
// What is kept in a pool is the business of package replica/replicator.
package pool

// Package pool is the btrfs file system in which a machine keeps replicated volumes.
//
// [Open] uses the pool's directory as it is if that is on btrfs. Otherwise it mounts a
// preallocated file there, which [Pool.Reserve] grows. The other functions work on subvolumes,
// with the program btrfs.
//
// What is kept in a pool is the business of package copies/keeper.
package pool

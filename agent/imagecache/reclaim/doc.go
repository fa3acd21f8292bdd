// Package reclaim takes space from what a machine merely keeps, in bytes and in inodes.
//
// [Reclaimer.Take] is the one function through which pushes, pulls, loads, copies of images, volumes
// and the pool get room; package agent/linux/diskspace brings their needs to clusterd. The order is:
//
//  1. caches, and unused images, the longest unused first;
//  2. the pool's spare room, which the pool returns by itself as the disk fills;
//  3. the cluster's old rollback targets, the oldest first.
//
// A control machine says which images must stay, and gives up the rollback targets; see
// registry/images. Snapshots are never taken: only the pool deletes those, after it has asked here.
//
// [Reclaimer.Tend] needs no asker. It expires unused images, and keeps a disk from filling with them.
package reclaim

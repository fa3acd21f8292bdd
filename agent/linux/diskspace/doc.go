// Package diskspace lets whoever writes much to a machine's disk ask for space, in bytes and in inodes.
//
// A [Need] says how much must be free. A [Client] sends it to clusterd, which takes the space from
// what is merely kept; package agent/imagecache/reclaim decides from what. A [Meter] asks while a writer
// of unknown size goes on, so that no more is given up than is used.
//
// Without clusterd nothing is taken, and a writer gets the space that is free.
package diskspace

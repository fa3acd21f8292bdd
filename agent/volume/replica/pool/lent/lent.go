package lent

import "golang.org/x/sys/unix"

// keptBytes is the free room that a pool may keep until its disk is all but full.
const keptBytes = 2 << 30

// Bytes returns the room that the disk of dir can get back; 0 if the pool is not in a file there.
func Bytes(dir string) int64 { return To("/var/lib/nsrun/pool", dir) }

// To is [Bytes] for the pool that is mounted at poolDir.
func To(poolDir, dir string) int64 {
	disk := deviceOf(poolDir + ".img")
	isMountedFromDisk := disk != 0 && disk == deviceOf(dir) && disk != deviceOf(poolDir)
	var pool unix.Statfs_t
	if !isMountedFromDisk || unix.Statfs(poolDir, &pool) != nil {
		return 0
	}
	return max(int64(pool.Bavail)*int64(pool.Bsize)-keptBytes, 0)
}

// deviceOf returns 0 for a path that can't be read.
func deviceOf(path string) uint64 {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return 0
	}
	return uint64(st.Dev)
}

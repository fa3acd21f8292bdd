package lent

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// reservedAttribute, on a pool's directory, tells other processes the largest DataFree= in bytes.
const reservedAttribute = "user.clusterd.reserved"

// keptBytes is the free room that a pool may keep until its disk is all but full.
const keptBytes = 2 << 30

// Bytes returns the space that the disk of dir can get back; 0 if the pool is not in a file there.
func Bytes(dir string) int64 { return To("/var/lib/nsrun/pool", dir) }

// To is [Bytes] for the pool that is mounted at poolDir.
func To(poolDir, dir string) int64 {
	disk := deviceOf(poolDir + ".img")
	isMountedFromDisk := disk != 0 && disk == deviceOf(dir) && disk != deviceOf(poolDir)
	var pool unix.Statfs_t
	if !isMountedFromDisk || unix.Statfs(poolDir, &pool) != nil {
		return 0
	}
	return max(int64(pool.Bavail)*int64(pool.Bsize)-max(keptBytes, reservedIn(poolDir)), 0)
}

// MarkReserved notes the free room that a pool keeps for DataFree=. That room is not lent: unused
// images must go, and the operator must be warned, before a program loses it.
func MarkReserved(poolDir string, bytes int64) error {
	if reservedIn(poolDir) == bytes {
		return nil
	}
	err := unix.Setxattr(poolDir, reservedAttribute, strconv.AppendInt(nil, bytes, 10), 0)
	return os.NewSyscallError("setxattr", err)
}

// reservedIn returns 0 for a pool without the mark.
func reservedIn(poolDir string) int64 {
	var text [20]byte
	n, err := unix.Getxattr(poolDir, reservedAttribute, text[:])
	if err != nil {
		return 0
	}
	bytes, _ := strconv.ParseInt(string(text[:n]), 10, 64) // MarkReserved wrote it
	return bytes
}

// deviceOf returns 0 for a path that can't be read.
func deviceOf(path string) uint64 {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return 0
	}
	return uint64(st.Dev)
}

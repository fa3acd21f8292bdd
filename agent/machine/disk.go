package machine

import (
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/lent"
)

// Disk is how full a file system is.
type Disk struct {
	ID                   unix.Fsid
	UsedBytes, FreeBytes uint64
	LentBytes            uint64 // the part of UsedBytes that the pool would give back

	UsedInodes, FreeInodes uint64 // both 0: the file system has no such limit
}

// DiskOf looks at the file system that holds a directory.
func DiskOf(dir string) (Disk, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return Disk{}, fmt.Errorf("look at the disk of %s: %w", dir, err)
	}
	if fs.Files > 0 && fs.Ffree == 0 { // no inode is left, so no file can be made
		fs.Bavail = 0
	}
	block := uint64(fs.Bsize)
	d := Disk{ID: fs.Fsid, UsedBytes: (fs.Blocks - fs.Bfree) * block, FreeBytes: fs.Bavail * block}
	if fs.Files > 0 {
		d.UsedInodes = fs.Files - min(fs.Ffree, fs.Files)
		d.FreeInodes = fs.Ffree
	}
	if d.FreeBytes > d.UsedBytes/100 { // otherwise writes are about to fail, whatever the pool may return
		d.LentBytes = min(uint64(lent.Bytes(dir)), d.UsedBytes)
	}
	return d, nil
}

// Used is the share that is used of its bytes or of its inodes, whichever is more.
func (d Disk) Used() float64 { return max(d.usedOfBytes(), d.usedOfInodes()) }

// LacksInodes says that Used is the share of the inodes.
func (d Disk) LacksInodes() bool { return d.UsedInodes > 0 && d.usedOfInodes() >= d.usedOfBytes() }

func (d Disk) usedOfInodes() float64 {
	return float64(d.UsedInodes) / float64(max(d.UsedInodes+d.FreeInodes, 1))
}

// usedOfBytes counts as df does, but without LentBytes.
func (d Disk) usedOfBytes() float64 {
	return float64(d.UsedBytes-d.LentBytes) / float64(max(d.UsedBytes+d.FreeBytes, 1))
}

// Warning is the percentage to tell operators, in steps of five from 80 on;
// 0 is none. The one that was told last stays until the disk is two percent below it: each
// change is a write to the registry.
func (d Disk) Warning(told uint32) uint32 {
	const least, step, slack = 80, 5, 2
	percent := uint32(math.Round(100 * d.Used()))
	switch {
	case percent < told && percent+slack >= told:
		return told
	case percent < least:
		return 0
	}
	return percent - percent%step
}

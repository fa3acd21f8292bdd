package pool

import (
	"encoding/binary"
	"math"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// CountReplayedWrites corrects [Info].Changed of a writable subvolume after a power cut. The mount
// then replays what programs had synced since the last commit, but btrfs doesn't count that as a
// change. Those writes would be neither replicated nor kept.
func CountReplayedWrites(path string) error {
	info, err := Stat(path)
	if err != nil || info.ReadOnly {
		return err
	}
	top, err := os.Open(path)
	if err != nil {
		return err
	}
	defer top.Close()
	if replayed, err := hasInodeAfter(top, info.Changed); err != nil || !replayed {
		return err
	}
	st, err := top.Stat()
	if err != nil {
		return err
	}
	return top.Chmod(st.Mode()) // a change that btrfs counts
}

// treeSearch is struct btrfs_ioctl_search_args.
type treeSearch struct {
	tree                           uint64 // zero: that of the descriptor
	minInode, maxInode             uint64
	minOffset, maxOffset           uint64
	minTransaction, maxTransaction uint64
	minType, maxType, items        uint32
	_                              [36]byte
	found                          [3992]byte
}

// hasInodeAfter says whether an inode of a subvolume was changed after a transaction. The kernel
// reads only the blocks that are newer, so the number of files doesn't matter.
func hasInodeAfter(subvolume *os.File, transaction uint64) (bool, error) {
	const request, headerBytes, inodeItem, lastInode = 0xd0009411, 32, 1, math.MaxUint64 - 255
	for next := uint64(0); next <= lastInode; {
		search := treeSearch{
			minInode: next, maxInode: lastInode, maxOffset: math.MaxUint64, minType: inodeItem, maxType: inodeItem,
			minTransaction: transaction + 1, maxTransaction: math.MaxUint64, items: math.MaxUint32,
		}
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, subvolume.Fd(), request, uintptr(unsafe.Pointer(&search))); errno != 0 {
			return false, &os.PathError{Op: "search the subvolume", Path: subvolume.Name(), Err: errno}
		}
		if search.items == 0 {
			break
		}
		rest := search.found[:]
		for range search.items {
			// struct btrfs_ioctl_search_header, and then the item as it is on the disk.
			inode, kind, size := binary.NativeEndian.Uint64(rest[8:]), binary.NativeEndian.Uint32(rest[24:]), binary.NativeEndian.Uint32(rest[28:])
			item := rest[headerBytes:][:size]
			if kind == inodeItem && binary.LittleEndian.Uint64(item[8:]) > transaction {
				return true, nil
			}
			next, rest = inode+1, rest[headerBytes+size:]
		}
	}
	return false, nil
}

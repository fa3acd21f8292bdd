package pool

import (
	"encoding/binary"
	"math"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The trees and kinds of items that this package reads, as in linux/btrfs_tree.h.
const (
	ownTree, rootTree, quotaTree = 0, 1, 8

	inodeItem, extentItem, rootItem, rootRefItem   = 1, 108, 132, 156
	quotaStatusItem, quotaInfoItem, quotaLimitItem = 240, 242, 244

	topInode, lastInode = 256, math.MaxUint64 - 255
)

// The directions of an ioctl. Their bits differ between processors.
const (
	reads  = unix.FS_IOC_GETFLAGS & 0xe0000000
	writes = unix.FS_IOC_SETFLAGS & 0xe0000000
	noData = unix.BLKRRPART & 0xe0000000
)

// ioctl makes the request of btrfs that has this number in linux/btrfs.h.
func ioctl[Args any](f *os.File, what string, direction, number uintptr, args *Args) error {
	request := direction | unsafe.Sizeof(*args)<<16 | 0x94<<8 | number
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(args))); errno != 0 {
		return &os.PathError{Op: what, Path: f.Name(), Err: errno}
	}
	return nil
}

// query selects the items of one kind in a range of objects.
type query struct {
	tree, first, last uint64
	kind              uint32 // 0: all
	since             uint64 // the kernel skips blocks from before this transaction
}

// item has its data as it is on the disk, until the next item is read.
type item struct {
	object, offset uint64
	kind           uint32
	data           []byte
}

func (i item) uint64At(offset int) uint64 { return binary.LittleEndian.Uint64(i.data[offset:]) }

// treeSearch is struct btrfs_ioctl_search_args.
type treeSearch struct {
	tree                           uint64
	minObject, maxObject           uint64
	minOffset, maxOffset           uint64
	minTransaction, maxTransaction uint64
	minKind, maxKind, items        uint32
	_                              [36]byte
	found                          [3992]byte
}

// search visits items until visit returns false. An item of more than 3,960 bytes has no data.
func search(f *os.File, q query, visit func(item) bool) error {
	const headerBytes = 32
	s := treeSearch{
		tree: q.tree, minObject: q.first, maxObject: q.last, minKind: q.kind, maxKind: q.kind,
		maxOffset: math.MaxUint64, minTransaction: q.since, maxTransaction: math.MaxUint64,
	}
	for {
		s.items = math.MaxUint32
		if err := ioctl(f, "search", reads|writes, 17, &s); err != nil || s.items == 0 {
			return err
		}
		rest, native := s.found[:], binary.NativeEndian
		for range s.items {
			s.minObject, s.minOffset, s.minKind = native.Uint64(rest[8:]), native.Uint64(rest[16:]), native.Uint32(rest[24:])
			data := rest[headerBytes:][:native.Uint32(rest[28:])]
			// The range is one of whole keys, so it has other kinds, too.
			if (q.kind == 0 || s.minKind == q.kind) && !visit(item{s.minObject, s.minOffset, s.minKind, data}) {
				return nil
			}
			rest = rest[headerBytes+len(data):]
		}
		if s.minOffset++; s.minOffset == 0 {
			s.minKind++
		}
	}
}

// lookUp returns the ID of a tree, and the path of a directory in it.
func lookUp(f *os.File, tree, inode uint64) (id uint64, path string, err error) {
	args := struct {
		tree, inode uint64
		path        [4080]byte
	}{tree: tree, inode: inode}
	err = ioctl(f, "look up a directory in", reads|writes, 18, &args)
	return args.tree, unix.ByteSliceToString(args.path[:]), err
}

// openSubvolume also returns the subvolume's ID.
func openSubvolume(path string) (*os.File, uint64, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, 0, err
	}
	id, _, err := lookUp(f, ownTree, topInode)
	if err != nil {
		f.Close()
		return nil, 0, err
	}
	return f, id, nil
}

package pool

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Limits use btrfs's full quotas. Its simple quotas cost less, but charge a subvolume for deleted
// data as long as a snapshot has it, and kernels before 6.7 can't mount a pool that has had them.

// quotaNote exists if quotas are on only for limits. Others are the administrator's, and stay on.
func (p *Pool) quotaNote() string { return filepath.Join(p.Dir, ".clusterd-quotas") }

const enableQuotas, disableQuotas = 1, 2

func controlQuotas(f *os.File, command uint64) error {
	return ioctl(f, "switch the quotas of", reads|writes, 40, &[2]uint64{command})
}

// quotaState is the zero value while quotas are off.
type quotaState struct{ on, counting, inconsistent, simple bool }

func readQuotaState(f *os.File) (s quotaState, err error) {
	err = searchQuotas(f, quotaStatusItem, func(i item) {
		flags := i.uint64At(16)
		s = quotaState{on: true, counting: flags&2 != 0, inconsistent: flags&4 != 0, simple: flags&8 != 0}
	})
	return s, err
}

func searchQuotas(f *os.File, kind uint32, visit func(item)) error {
	err := search(f, query{tree: quotaTree, kind: kind}, func(i item) bool { visit(i); return true })
	if errors.Is(err, fs.ErrNotExist) {
		return nil // they are off
	}
	return err
}

// readQuotas returns the bytes that each subvolume has, or may have, by its ID.
func readQuotas(f *os.File, kind uint32) (map[uint64]int64, error) {
	all := map[uint64]int64{}
	return all, searchQuotas(f, kind, func(i item) { all[i.offset] = int64(i.uint64At(8)) })
}

// setLimit changes the limit of an open subvolume through the directory above it. Some kernels charge
// the change to the subvolume through which it is made, and so refuse to lift a limit that is exceeded.
func setLimit(subvolume *os.File, id uint64, bytes int64) error {
	above, err := os.Open(subvolume.Name() + "/..")
	if err != nil {
		return err
	}
	defer above.Close()
	return writeLimit(above, id, bytes)
}

func writeLimit(f *os.File, id uint64, bytes int64) error {
	const limitReferenced = 1
	limit := uint64(bytes)
	if bytes == 0 {
		limit = math.MaxUint64 // clears it
	}
	return ioctl(f, "limit", reads, 43, &[6]uint64{id, limitReferenced, limit})
}

// Limit makes writes to a subvolume fail beyond so many bytes; 0 ends that. It returns what the
// subvolume had at the last commit, or [Counting]. Snapshots and clones neither count nor inherit the limit.
func (p *Pool) Limit(subvolume string, bytes int64) (usedBytes int64, err error) {
	p.quotas.Lock()
	defer p.quotas.Unlock()
	f, id, err := openSubvolume(subvolume)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if bytes > 0 && bytes != Lifted {
		if err := p.startQuotas(f); err != nil {
			return 0, err
		}
	}
	limits, err := readQuotas(f, quotaLimitItem)
	if nothingToLift := bytes == Lifted && limits[id] == 0; err == nil && limits[id] != bytes && !nothingToLift {
		err = setLimit(f, id, bytes)
	}
	if err != nil {
		return 0, err
	}
	if s, err := readQuotaState(f); err != nil || s.counting || s.inconsistent {
		return Counting, err
	}
	used, err := readQuotas(f, quotaInfoItem)
	return used[id], err
}

func (p *Pool) startQuotas(f *os.File) error {
	switch s, err := readQuotaState(f); {
	case err != nil:
		return err
	case s.simple:
		return errors.New("the pool's file system has simple quotas, which would count deleted data; give the pool a disk of its own with Pool=")
	case !s.on:
		if err := atomicfile.WriteSync(p.Dir, p.quotaNote(), nil); err != nil {
			return err
		}
		return controlQuotas(f, enableQuotas)
	case s.inconsistent && !s.counting: // the kernel has stopped counting, as after it deleted a very large snapshot
		if err := ioctl(f, "count the data of", writes, 44, &[8]uint64{}); !errors.Is(err, unix.EINPROGRESS) {
			return err
		}
	}
	return nil
}

// TidyQuotas turns quotas off once no subvolume has a limit. Until then it removes the counters of
// deleted subvolumes, of which older kernels keep one for each round.
func (p *Pool) TidyQuotas() error {
	p.quotas.Lock()
	defer p.quotas.Unlock()
	if !exists(p.quotaNote()) {
		return nil
	}
	f, err := os.Open(p.Dir)
	if err != nil {
		return err
	}
	defer f.Close()
	limits, err := readQuotas(f, quotaLimitItem)
	if err != nil {
		return err
	}
	limited := false
	err = search(f, query{tree: rootTree, last: lastInode, kind: rootItem}, func(i item) bool {
		const flagsAt, referencesAt = 208, 216
		switch readOnly, deleted := i.uint64At(flagsAt)&1 != 0, uint32(i.uint64At(referencesAt)) == 0; {
		case limits[i.object] == 0 || deleted:
		case readOnly:
			_ = writeLimit(f, i.object, 0) // the next call tries again
		default:
			limited = true
		}
		delete(limits, i.object)
		return true
	})
	if err != nil {
		return err
	}
	if !limited {
		if err := controlQuotas(f, disableQuotas); err != nil {
			return err
		}
		if err := atomicfile.SyncFS(p.Dir); err != nil { // or a power cut could leave them on without the note
			return err
		}
		return os.Remove(p.quotaNote())
	}
	for id := range limits {
		if ofSubvolume := id>>48 == 0; ofSubvolume {
			_ = ioctl(f, "remove a counter of", writes, 42, &[2]uint64{0, id}) // the kernel was first, or the next call tries again
		}
	}
	return nil
}

// dropInheritedLimit undoes that the kernel copies a limit to each snapshot, from where it would
// pass to received increments. After an error or a crash, TidyQuotas does that.
func dropInheritedLimit(snapshot string) {
	f, id, err := openSubvolume(snapshot)
	if err != nil {
		return
	}
	defer f.Close()
	if limits, _ := readQuotas(f, quotaLimitItem); limits[id] != 0 {
		_ = setLimit(f, id, 0)
	}
}

// despiteLimit repeats a small change to a subvolume that its limit has refused.
func despiteLimit(f *os.File, id uint64, change func() error) error {
	if err := change(); !errors.Is(err, unix.EDQUOT) {
		return err
	}
	limits, err := readQuotas(f, quotaLimitItem)
	if err != nil {
		return err
	}
	return errors.Join(setLimit(f, id, Lifted), change(), setLimit(f, id, limits[id]))
}

// Lifted is a limit that no subvolume reaches. Unlike 0, it leaves quotas on or off.
const Lifted = 1 << 62

// Counting says that the kernel is still counting the pool's data. Until it is done, it compares
// only a part of a subvolume with its limit.
const Counting = -1

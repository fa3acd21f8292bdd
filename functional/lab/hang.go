package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/thread"
)

// A frozen file system stays frozen when its machine is gone, and its writers can't be killed. So
// the host mounts it in the machine's directory first. That mount is the only record of the fault,
// and lets Down thaw it after any crash.
const (
	frozenVar  = "frozen-var"
	frozenPool = "frozen-pool"
)

// The ioctls of fsfreeze(8): _IOWR('X', 119, int) and _IOWR('X', 120, int).
const (
	freezeRequest = 0xc0045877
	thawRequest   = 0xc0045878
)

const poolDir = "/var/lib/nsrun/pool"

// FreezeVar makes all writes to a machine's /var hang, until Thaw, Heal, Kill or Down. The machine
// needs a disk of its own.
func (l *Lab) FreezeVar(machine string) error {
	return l.freezeDisk(machine, frozenVar, l.cloneVar)
}

// FreezePool is FreezeVar for the pool of replicated volumes alone. It needs no disk of the machine's own.
func (l *Lab) FreezePool(machine string) error {
	return l.freezeDisk(machine, frozenPool, clonePool)
}

// Thaw ends FreezeVar and FreezePool.
func (l *Lab) Thaw(machine string) error {
	return l.withMachine(machine, func(record) error { return l.thawDisks(machine) })
}

func (l *Lab) freezeDisk(machine, name string, clone func(record) (int, error)) error {
	err := l.withMachine(machine, func(r record) error {
		if !r.running() {
			return fmt.Errorf("%w: it is off", ErrState)
		}
		return l.freezeMount(r, name, clone)
	})
	if err != nil {
		return fmt.Errorf("freeze a disk of machine %s: %w", machine, err)
	}
	return nil
}

// freezeMount freezes the file system of which clone returns a detached mount.
func (l *Lab) freezeMount(r record, name string, clone func(record) (int, error)) error {
	if l.hasFrozenDisk(r.Name) { // freezing the pool would wait for /var
		return fmt.Errorf("%w: one is frozen already", ErrState)
	}
	tree, err := clone(r)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	at := filepath.Join(l.machineDir(r.Name), name)
	if err := os.Mkdir(at, 0o700); err != nil {
		return err
	}
	if err := unix.MoveMount(tree, "", unix.AT_FDCWD, at, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return errors.Join(err, os.Remove(at))
	}
	return ioctlAt(at, freezeRequest)
}

func cloneMount(dir string) (int, error) {
	return unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_SYMLINK_NOFOLLOW)
}

func (l *Lab) cloneVar(r record) (int, error) {
	var st unix.Stat_t
	if err := unix.Stat(l.Dir(r.Name), &st); err != nil {
		return -1, err
	}
	if !isLoopOf(st.Dev, l.disk(r.Name)) {
		return -1, fmt.Errorf("%w: it shares the host's disk", ErrState)
	}
	return cloneMount(l.Dir(r.Name))
}

// clonePool refuses a pool that is only a directory, since its file system may be the host's.
func clonePool(r record) (tree int, err error) {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", r.PID))
	if err != nil {
		return -1, err
	}
	defer namespace.Close()
	err = thread.Run(func() error {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return err
		}
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNS); err != nil {
			return err
		}
		if !isBtrfs(poolDir) || isBtrfs(filepath.Dir(poolDir)) {
			return fmt.Errorf("%w: no pool is mounted at %s", ErrState, poolDir)
		}
		tree, err = cloneMount(poolDir)
		return err
	})
	return tree, err
}

func isBtrfs(dir string) bool {
	var st unix.Statfs_t
	return unix.Statfs(dir, &st) == nil && uint32(st.Type) == unix.BTRFS_SUPER_MAGIC
}

func ioctlAt(dir string, request uint) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.IoctlSetInt(int(f.Fd()), request, 0)
}

func (p places) hasFrozenDisk(machine string) bool {
	dir := p.machineDir(machine)
	return exists(filepath.Join(dir, frozenVar)) || exists(filepath.Join(dir, frozenPool))
}

// thawDisks takes a machine's name, or * for all.
func (p places) thawDisks(machine string) error {
	frozen, err := filepath.Glob(filepath.Join(p.machineDir(machine), "frozen-*"))
	for _, at := range frozen {
		err = errors.Join(err, thawMount(at))
	}
	return err
}

func thawMount(at string) error {
	if err := unix.Rmdir(at); !errors.Is(err, unix.EBUSY) {
		return err // nothing is mounted there, as after a reboot of the host
	}
	if err := ioctlAt(at, thawRequest); err != nil && !errors.Is(err, unix.EINVAL) { // EINVAL: not frozen
		return fmt.Errorf("thaw %s: %w", at, err)
	}
	// Without this, the unmount could spread to the machine's own mounts.
	if err := unix.Mount("", at, "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make %s private: %w", at, err)
	}
	if err := unix.Unmount(at, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount %s: %w", at, err)
	}
	return os.Remove(at)
}

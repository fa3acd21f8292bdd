package pool

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/subprocess"
)

// Create makes an empty subvolume.
func Create(path string) error {
	if err := run("btrfs", "subvolume", "create", path); err != nil {
		return err
	}
	return SyncFS(path) // unlike a snapshot, it is not committed at once by all kernels
}

// Snapshot makes a read-only copy of a subvolume. It has the buffered writes from before the call,
// too, and is durable. For writes during the call, see [Pool.FlushOnCommit].
func Snapshot(from, to string) error {
	const readOnly = 2
	return snapshot(from, to, readOnly)
}

// Clone makes a writable copy of a subvolume.
func Clone(from, to string) error { return snapshot(from, to, 0) }

// snapshot starts no process, and neither does Delete: an answer may be waiting for the round.
func snapshot(from, to string, flags uint64) error {
	source, err := os.OpenFile(from, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer source.Close()
	args := struct { // btrfs_ioctl_vol_args_v2
		fd    int64
		_     uint64
		flags uint64
		_     [4]uint64
		name  [4040]byte
	}{fd: int64(source.Fd()), flags: flags}
	copy(args.name[:len(args.name)-1], filepath.Base(to))
	if err := inParent(to, "take the snapshot", 23, &args); err != nil {
		return err
	}
	dropInheritedLimit(to)
	return nil
}

// Delete removes subvolumes. It goes on after an error.
func Delete(paths ...string) (failed error) {
	for _, path := range paths {
		var args struct { // btrfs_ioctl_vol_args
			_    int64
			name [4088]byte
		}
		copy(args.name[:len(args.name)-1], filepath.Base(path))
		failed = cmp.Or(failed, inParent(path, "delete the subvolume", 15, &args))
		noteDeletion(filepath.Dir(path))
	}
	return failed
}

// inParent makes a call about a subvolume on the directory that has it.
func inParent[Args any](path, what string, number uintptr, args *Args) error {
	dir, err := os.OpenFile(filepath.Dir(path), os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := ioctl(dir, what, writes, number, args); err != nil {
		return &os.PathError{Op: what, Path: path, Err: errors.Unwrap(err)}
	}
	return nil
}

// Send writes a snapshot as a stream. With a parent, it has only the difference to that. Data that
// it shares with one of the sources, which the receiver must have too, is not sent but shared.
func Send(ctx context.Context, snapshot, parent string, w io.Writer, sources ...string) error {
	args := []string{"send", "--quiet"}
	if ctx.Value(holesKey{}) != nil {
		args = append(args, "--proto", "2")
	}
	if parent != "" {
		args = append(args, "-p", parent)
		for _, source := range sources {
			args = append(args, "-c", source)
		}
	}
	cmd := exec.CommandContext(ctx, "btrfs", append(args, snapshot)...)
	return finish(cmd, func() error { return subprocess.Stream(ctx, cmd, w) })
}

// Receive makes a snapshot in dir from a stream, which can reach nothing outside dir. The parent
// must be in the pool. After an error, a part of the snapshot may be left.
func Receive(ctx context.Context, dir string, r io.Reader) error {
	dir, err := receivePath(dir)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "btrfs", "--quiet", "receive", "--chroot", "-e", dir)
	cmd.Stdin = r
	if err := finish(cmd, cmd.Run); err != nil {
		return err
	}
	return SyncFS(dir)
}

// Info is the state of a subvolume.
type Info struct {
	Changed  uint64 // the transaction that changed it last; a snapshot inherits it
	ReadOnly bool
	Created  time.Time
}

// subvolumeInfo is struct btrfs_ioctl_get_subvol_info_args.
type subvolumeInfo struct {
	_        [8 + 256 + 3*8]byte
	flags    uint64
	_        [3 * 16]byte
	ctransid uint64
	_        [3*8 + 16]byte
	otime    int64
	_        [8 + 2*16 + 8*8]byte
}

// Stat starts no process: it is called for every idle volume in every round.
func Stat(path string) (Info, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC|unix.O_NOFOLLOW, 0)
	if err != nil {
		return Info{}, &os.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	var info subvolumeInfo
	const getSubvolumeInfo, readOnly = reads | unsafe.Sizeof(info)<<16 | 0x94<<8 | 60, 1
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), getSubvolumeInfo, uintptr(unsafe.Pointer(&info))); errno != 0 {
		return Info{}, &os.PathError{Op: "read the state of subvolume", Path: path, Err: errno}
	}
	return Info{Changed: info.ctransid, ReadOnly: info.flags&readOnly != 0, Created: time.Unix(info.otime, 0)}, nil
}

// CopyTree copies a directory with all attributes, into a pool.
func CopyTree(from, to string) error {
	cmd := exec.Command("cp", "--archive", "--reflink=auto", "--no-target-directory", from, to)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	err := finish(cmd, cmd.Run)
	if err != nil && strings.HasSuffix(err.Error(), "uota exceeded") {
		return &os.PathError{Op: "copy to", Path: to, Err: unix.EDQUOT}
	}
	return err
}

func run(name string, args ...string) error {
	cmd := exec.Command(name, args...)
	return finish(cmd, cmd.Run)
}

// finish runs a command by calling run. Its error is the last line of its messages.
func finish(cmd *exec.Cmd, run func() error) error {
	var said bytes.Buffer
	cmd.Stderr, cmd.WaitDelay = &said, 5*time.Second
	err := run()
	if err == nil {
		return nil
	}
	text := strings.TrimSpace(said.String())
	if cmd.ProcessState != nil && !cmd.ProcessState.Exited() {
		text = "" // it was killed, so its last message is not the cause
	}
	last := strings.TrimPrefix(text[strings.LastIndex(text, "\n")+1:], "ERROR: ")
	return fmt.Errorf("%s: %s", cmd.Args[0], cmp.Or(last, err.Error()))
}

package lab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
)

// diskMin is the least that ext4 and a cluster's files fit into.
const diskMin = 256 << 20

// Sizes of a disk with XFS: the least that mkfs.xfs accepts, and that of a machine without a size.
const (
	xfsMin     = 300 << 20
	xfsDefault = 8 << 30
)

func (k Kind) hasXFS() bool { return k.Profile == Firewalld }

// format makes the machine's file system in the file disk.
func (k Kind) format(disk string) error {
	if !k.hasXFS() {
		// A new file reads as zeros, so nothing needs to be cleared.
		return command("mkfs.ext4", "-q", "-F", "-m", "0", "-E", "lazy_journal_init=1", disk)
	}
	tools, err := packageLayer("/", []string{"xfsprogs"})
	if err != nil {
		return err
	}
	libraries, err := filepath.Glob(filepath.Join(tools, "usr/lib/*-linux-*"))
	if err != nil {
		return err
	}
	return command("env", "LD_LIBRARY_PATH="+strings.Join(libraries, ":"), filepath.Join(tools, "usr/sbin/mkfs.xfs"), "-q", disk)
}

func (k Kind) mount(disk, at string) error {
	if k.hasXFS() { // the file system from before a power cut may still have its UUID
		return command("mount", "-o", "loop,noatime,nouuid", disk, at)
	}
	return command("mount", "-o", "loop,noatime,noinit_itable", disk, at)
}

// syncDisk makes durable what the lab put on a machine's disk, or a clean shutdown left there.
func (p places) syncDisk(r record) error {
	if r.DiskBytes == 0 {
		return nil
	}
	return command("sync", "--file-system", filepath.Join(p.machineDir(r.Name), "var"))
}

// markSharedDisk gives SharedDisk=yes to a machine without a disk of its own. Otherwise each machine's pool
// would take 8 GiB of the host's.
//
// The machine may boot release 0.5, and be upgraded later. That release refuses unknown settings in a file,
// so this one is in the environment; and it looks for /run/shared-disk instead. The drop-in is outside
// /etc, where tests delete clusterd's files, and search for what a purge has left.
func (p places) markSharedDisk(r record) error {
	const dropIn = "usr/local/lib/systemd/system/" + clusterUnit + ".d/lab-shared-disk.conf"
	files := map[string]string{
		dropIn:                                "[Service]\nEnvironment=CLUSTERD_SHARED_DISK=yes\n",
		"etc/tmpfiles.d/lab-shared-disk.conf": "f /run/shared-disk\n",
	}
	var failed error
	for name, text := range files {
		file := filepath.Join(p.machineDir(r.Name), "upper", name)
		if r.DiskBytes != 0 {
			failed = errors.Join(failed, os.RemoveAll(file))
		} else {
			failed = errors.Join(failed, putFile(file, text, 0o644))
		}
	}
	return failed
}

// fillName is the file that takes up all the room on a machine's disk, in its
// /var/lib. It is there exactly while the disk is filled.
const fillName = "clusterd-lab-fill"

func (p places) disk(machine string) string { return filepath.Join(p.machineDir(machine), "disk") }
func (p places) fill(machine string) string {
	return filepath.Join(p.machineDir(machine), "var/lib", fillName)
}

// mountDisk puts a machine's /var on its own disk, if it should have one. What
// /var holds already is copied there. The disk is a sparse file: on the host it
// only takes up what is written to it.
func (p places) mountDisk(r record) error {
	if r.DiskBytes == 0 {
		return nil
	}
	at, disk := filepath.Join(p.machineDir(r.Name), "var"), p.disk(r.Name)
	mounts, err := mounttable.Read()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(mounts, func(m mounttable.Mount) bool { return m.Point == at }) {
		return nil
	}
	if exists(disk) {
		return r.mount(disk, at)
	}
	if err := r.makeDisk(disk, at); err != nil {
		return errors.Join(err, os.Remove(disk))
	}
	return nil
}

func (k Kind) makeDisk(disk, at string) error {
	f, err := os.OpenFile(disk, os.O_CREATE|os.O_RDWR|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Truncate(k.DiskBytes), f.Close()); err != nil {
		return err
	}
	if err := k.format(disk); err != nil {
		return err
	}
	shared := at + ".shared"
	if err := os.Rename(at, shared); err != nil {
		return err
	}
	if err := os.Mkdir(at, 0o755); err != nil {
		return err
	}
	if err := k.mount(disk, at); err != nil {
		return errors.Join(err, os.Remove(at), os.Rename(shared, at))
	}
	if err := command("cp", "-a", shared+"/.", at); err != nil {
		return errors.Join(err, unix.Unmount(at, 0), os.Remove(at), os.Rename(shared, at))
	}
	return os.RemoveAll(shared)
}

func command(argv ...string) error {
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", argv[0], err, strings.TrimSpace(string(out)))
	}
	return nil
}

// GiveDisk gives a machine that is off a disk of its own, of so many bytes, when
// it is started next.
func (l *Lab) GiveDisk(machine string, sizeBytes int64) error {
	if err := checkDisk(sizeBytes); err != nil {
		return err
	}
	return l.withMachine(machine, func(r record) error {
		if r.running() {
			return fmt.Errorf("give machine %s a disk: %w: it is running", machine, ErrState)
		}
		if r.DiskBytes != 0 {
			return fmt.Errorf("give machine %s a disk: %w: it has one", machine, ErrState)
		}
		r.DiskBytes = sizeBytes
		return l.writeRecord(r)
	})
}

func checkDisk(sizeBytes int64) error {
	if sizeBytes < diskMin {
		return fmt.Errorf("a disk of %d MiB: %w; %d MiB is the least", sizeBytes>>20, ErrOption, diskMin>>20)
	}
	return nil
}

// Fill takes all the room there is on a machine's disk; Heal gives it back. The
// machine needs a disk of its own: the others write to the host's.
func (l *Lab) Fill(machine string) error {
	return l.withMachine(machine, func(r record) error {
		if !r.running() {
			return fmt.Errorf("fill the disk of machine %s: %w: it is off", machine, ErrState)
		}
		if r.DiskBytes == 0 {
			return fmt.Errorf("fill the disk of machine %s: %w: it shares the host's disk; boot it with one of its own: "+
				"clusterctl lab kill %[1]s && clusterctl lab start --disk 4G %[1]s", machine, ErrState)
		}
		if err := fillUp(l.fill(machine)); err != nil {
			return fmt.Errorf("fill the disk of machine %s: %w", machine, err)
		}
		return nil
	})
}

// fillUp makes the file as long as the filesystem has room for, to the last block.
// The room is only reserved, which takes no time and nothing of the host's disk.
func fillUp(path string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if errors.Is(err, unix.ENOSPC) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	end := st.Size()
	for piece := int64(1 << 30); piece >= 4096; {
		err := unix.Fallocate(int(f.Fd()), 0, end, piece)
		switch {
		case errors.Is(err, unix.ENOSPC):
			piece /= 2
		case err != nil && !errors.Is(err, unix.EINTR):
			return err
		case err == nil:
			end += piece
		}
	}
	return nil
}

func (p places) removeFill(machine string) error {
	if err := os.Remove(p.fill(machine)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

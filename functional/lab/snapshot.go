package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// lasting are the directories that hold all that a machine has on its disk. var comes first.
var lasting = []string{"var", "home", "srv", "roothome", "upper"}

func (p places) snapshot(machine string) string {
	return filepath.Join(p.machineDir(machine), "snapshot")
}

// Snapshot keeps a copy of a machine's disk, in place of an earlier one. A machine that runs
// stands still meanwhile, so the copy is of one instant.
func (l *Lab) Snapshot(machine string) error {
	fresh := l.snapshot(machine) + ".new"
	err := l.whileStill(machine, func(r record) error {
		if err := errors.Join(os.RemoveAll(fresh), l.saveDisk(r, fresh)); err != nil {
			return err
		}
		return errors.Join(os.RemoveAll(l.snapshot(machine)), os.Rename(fresh, l.snapshot(machine)))
	})
	if err != nil {
		return fmt.Errorf("snapshot machine %s: %w", machine, err)
	}
	return nil
}

// saveDisk copies a disk of the machine's own as one sparse file. A copy of its files would read the
// gigabytes that the pool has only reserved, while the kernel still writes to that pool.
func (l *Lab) saveDisk(r record, to string) error {
	if !exists(l.disk(r.Name)) {
		return copyDisk(l.machineDir(r.Name), to, lasting)
	}
	if err := errors.Join(l.mountDisk(r), copyDisk(l.machineDir(r.Name), to, lasting[1:])); err != nil {
		return err
	}
	if err := l.freezeMount(r, frozenVar, l.cloneVar); err != nil {
		return err
	}
	err := command("cp", "--sparse=always", l.disk(r.Name), filepath.Join(to, "disk"))
	return errors.Join(err, l.thawDisks(r.Name))
}

// revertDisk gives a machine that is off the disk of its snapshot.
func (l *Lab) revertDisk(r record) error {
	from := l.snapshot(r.Name)
	saved := filepath.Join(from, "disk")
	if !exists(saved) {
		return copyDisk(from, l.machineDir(r.Name), lasting)
	}
	if err := unix.Unmount(l.Dir(r.Name), unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("unmount %s: %w", l.Dir(r.Name), err)
	}
	// The former file system may still write to its file.
	if err := command("cp", "--sparse=always", "--remove-destination", saved, l.disk(r.Name)); err != nil {
		return err
	}
	return errors.Join(l.mountDisk(r), copyDisk(from, l.machineDir(r.Name), lasting[1:]))
}

// DeleteSnapshot frees the room that a machine's snapshot takes on the host.
func (l *Lab) DeleteSnapshot(machine string) error {
	return l.withMachine(machine, func(record) error { return os.RemoveAll(l.snapshot(machine)) })
}

// Restore cuts a machine's power, sets its disk back to its snapshot, and boots it.
func (l *Lab) Restore(ctx context.Context, machine string) error {
	r, err := l.readRecord(machine)
	if err != nil {
		return err
	}
	if !exists(l.snapshot(machine)) {
		return fmt.Errorf("restore machine %s: %w: it has no snapshot; make one: clusterctl lab snapshot %[1]s", machine, ErrState)
	}
	if r.running() {
		if err := l.Kill(machine); err != nil {
			return err
		}
	}
	if err := l.whileStill(machine, l.revertDisk); err != nil {
		return fmt.Errorf("restore machine %s: %w", machine, err)
	}
	return l.Start(ctx, machine)
}

// Clone boots one more machine from a copy of a machine's disk, and returns its name. It has
// the original's machine id and keys, and a name and an address of its own.
func (l *Lab) Clone(ctx context.Context, machine string) (string, error) {
	var clone record
	err := l.whileStill(machine, func(r record) error {
		records, err := l.readRecords()
		if err != nil {
			return err
		}
		if clone, err = nextRecord(records, r.Kind); err != nil {
			return err
		}
		clone.MachineID, clone.Neighbours = r.MachineID, r.Neighbours
		if err := copyDisk(l.machineDir(machine), l.machineDir(clone.Name), lasting); err != nil {
			return err
		}
		if err := l.setDelay(&clone, clone.cableDelay()); err != nil {
			return err
		}
		records = append(records, clone)
		return errors.Join(l.writeRecord(clone), l.writeHosts(records), l.writeRules(records))
	})
	if err != nil {
		return "", fmt.Errorf("clone machine %s: %w", machine, err)
	}
	return clone.Name, l.Start(ctx, clone.Name)
}

// whileStill runs do with the lab locked, while nothing on a machine writes to its disk.
func (l *Lab) whileStill(machine string, do func(record) error) (err error) {
	r, err := l.readRecord(machine)
	if err != nil {
		return err
	}
	if r.running() && !r.Paused {
		if err := l.Pause(machine); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, l.Resume(machine)) }()
	}
	unlock, err := l.lock()
	if err != nil {
		return err
	}
	defer unlock()
	return do(r)
}

// copyDisk makes some directories of one place those of another. They are emptied and
// not replaced, since a disk of the machine's own may be mounted on one.
func copyDisk(from, to string, dirs []string) error {
	for _, dir := range dirs {
		target := filepath.Join(to, dir)
		if err := emptyDir(target); err != nil {
			return err
		}
		if err := command("cp", "-a", "--reflink=auto", "--sparse=always", filepath.Join(from, dir)+"/.", target); err != nil {
			return err
		}
	}
	return nil
}

// ownMachineID is the id that a machine has on its disk; empty before its first boot. Its
// root may have given it another one than the lab did.
func (p places) ownMachineID(machine string) string {
	const digits = 32
	text, _ := os.ReadFile(filepath.Join(p.machineDir(machine), "upper/etc/machine-id"))
	if id := strings.TrimSpace(string(text)); len(id) == digits {
		return id
	}
	return ""
}

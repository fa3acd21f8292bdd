package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// lasting are the directories that hold all that a machine has on its disk.
var lasting = []string{"var", "home", "srv", "roothome", "upper"}

func (p places) snapshot(machine string) string {
	return filepath.Join(p.machineDir(machine), "snapshot")
}

// Snapshot keeps a copy of a machine's disk, in place of an earlier one. A machine that runs
// stands still meanwhile, so the copy is of one instant.
func (l *Lab) Snapshot(machine string) error {
	fresh := l.snapshot(machine) + ".new"
	err := l.whileStill(machine, func(record) error {
		if err := errors.Join(os.RemoveAll(fresh), copyDisk(l.machineDir(machine), fresh)); err != nil {
			return err
		}
		return errors.Join(os.RemoveAll(l.snapshot(machine)), os.Rename(fresh, l.snapshot(machine)))
	})
	if err != nil {
		return fmt.Errorf("snapshot machine %s: %w", machine, err)
	}
	return nil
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
	if err := l.whileStill(machine, func(record) error { return copyDisk(l.snapshot(machine), l.machineDir(machine)) }); err != nil {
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
		if err := copyDisk(l.machineDir(machine), l.machineDir(clone.Name)); err != nil {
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

// copyDisk makes the lasting directories of one place those of another. They are emptied and
// not replaced, since a disk of the machine's own may be mounted on one.
func copyDisk(from, to string) error {
	for _, dir := range lasting {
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

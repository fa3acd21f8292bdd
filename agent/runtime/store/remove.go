package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Remove deletes what is left of a container. One that runs is an error.
func (d *Dir) Remove(name string) error { return d.removeWith(name, false) }

// SyncRemovals makes sure that no power cut brings back the containers that were removed.
func (d *Dir) SyncRemovals() error { return atomicfile.SyncDir(d.Path("containers")) }

func (d *Dir) removeWith(name string, volumes bool) error {
	if err := d.remove(name, volumes, func(c *Container) bool { return true }); err != nil {
		return err
	}
	return d.EmptyTrash()
}

// remove discards a container if it has ended, or is being set up by us, and if
// wanted says so once the lock is held. If volumes is set, all volumes
// made for it are removed too.
func (d *Dir) remove(name string, volumes bool, wanted func(*Container) bool) error {
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	c, err := d.Read(name)
	switch {
	case errors.Is(err, os.ErrNotExist):
		if _, err := os.Lstat(d.Container(name)); err != nil {
			return fmt.Errorf("%s: %w", name, ErrUnknown)
		}
	case err != nil: // never finished
	case !wanted(c):
		return nil
	case c.Live != nil && !(c.Live.Setting && c.Live.PID == os.Getpid()):
		return fmt.Errorf("%s: still running; stop it first: nsrun stop %s, or use rm -f", name, name)
	}
	_, err = d.discard(name, c, volumes)
	return err
}

// End notes how a container of ours ended, or removes it when it was to be removed.
// It touches no other container that has taken the name meanwhile.
func (d *Dir) End(s Record, code int) error {
	mine := func(c *Container) bool { return c.ID == s.ID }
	if !s.Remove {
		return d.recordExit(s.Name, mine, code, false)
	}
	if err := d.remove(s.Name, false, mine); err != nil {
		if errors.Is(err, ErrUnknown) {
			return nil
		}
		return err
	}
	return d.EmptyTrash()
}

// recordExit writes a container's end into its record.
func (d *Dir) recordExit(name string, mine func(*Container) bool, code int, oomKilled bool) error {
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	c, err := d.Read(name)
	if err != nil || !mine(c) || c.Live != nil {
		return nil
	}
	c.Ended, c.Code, c.OOMKilled = time.Now().UTC(), code, oomKilled
	return atomicfile.Write(filepath.Join(d.Container(name), "record"), c.Record.encode(), 0o600)
}

// Reap removes the containers that have ended and were to be removed then, because
// no nsrun was there when they ended.
func (d *Dir) Reap() error {
	all, err := d.List()
	if err != nil {
		return err
	}
	for _, c := range all {
		if c.Remove && c.Live == nil {
			dead := func(now *Container) bool { return now.ID == c.ID && now.Live == nil }
			if e := d.remove(c.Name, false, dead); e != nil && !errors.Is(e, ErrUnknown) {
				err = errors.Join(err, e)
			}
		}
	}
	return errors.Join(err, d.sweep())
}

// CleanUp puts a unit's containers in order after it has stopped: those that
// were to be removed are removed, and the end of the others is noted. code is the
// unit's exit code as nsrun run would give it back; negative is unknown.
// oomKilled says that the kernel killed it for lack of memory.
func (d *Dir) CleanUp(unit UnitListing, code int, oomKilled bool) (err error) {
	for _, c := range unit.Containers {
		if c.Live != nil {
			continue
		}
		mine := func(now *Container) bool { return now.ID == c.ID && now.Live == nil }
		var e error
		switch {
		case c.Remove:
			e = d.remove(c.Name, false, mine)
		case c.Ended.IsZero() && code >= 0:
			e = d.recordExit(c.Name, mine, code, oomKilled)
		}
		if e != nil && !errors.Is(e, ErrUnknown) {
			err = errors.Join(err, e)
		}
	}
	if d.needsSweep(unit) {
		return errors.Join(err, d.sweep())
	}
	return errors.Join(err, d.EmptyTrash())
}

// needsSweep looks for signs of work for a sweep, which reads all containers under the lock.
// A start that is under way shows them too, which does no harm.
func (d *Dir) needsSweep(unit UnitListing) bool {
	keepsMark := slices.ContainsFunc(unit.Containers, func(c *Container) bool { return !c.Remove })
	unfinished, _ := os.ReadDir(d.Path("making")) // it is missing before the first start
	if keepsMark || len(unfinished) > 0 {
		return true
	}
	lost, err := d.leasesBeyond(unit.ids)
	return err != nil || len(lost) > 0
}

// sweep deletes what was left by starts and removals that were killed or lost
// power, and empties the trash.
func (d *Dir) sweep() error {
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	making := filepath.Join(d.data, "making")
	entries, err := os.ReadDir(making)
	for _, e := range entries {
		err = errors.Join(err, RemoveTree(filepath.Join(making, e.Name())))
	}
	err = errors.Join(err, d.sweepMarks(), d.sweepLeases())
	unlock()
	return errors.Join(err, d.EmptyTrash())
}

// sweepMarks removes the marks of ids that no container has any more: the process
// that marked them was killed, or has ended and nobody has removed it yet. The lock
// is held, so none is about to be recorded.
func (d *Dir) sweepMarks() error {
	entries, err := os.ReadDir(filepath.Join(d.run, "ids"))
	for _, e := range entries {
		mark := filepath.Join(d.run, "ids", e.Name())
		owner, linkErr := os.Readlink(mark)
		if linkErr != nil {
			err = errors.Join(err, linkErr)
			continue
		}
		if live, liveErr := d.Live(owner); liveErr == nil && live.Alive() && d.mark(live.IDs) == mark {
			continue
		}
		err = errors.Join(err, os.Remove(mark))
	}
	return err
}

// sweepLeases ends the leases of containers that are gone. A container takes
// its lease when it has its record, so a lease without a record
// belongs to nobody. The lock is held.
func (d *Dir) sweepLeases() error {
	all, err := d.List()
	if err != nil {
		return err
	}
	ids := map[string]bool{}
	for _, c := range all {
		ids[c.ID] = true
	}
	lost, err := d.leasesBeyond(ids)
	for _, holder := range lost {
		err = errors.Join(err, d.leases.Release(holder))
	}
	return err
}

// leasesBeyond returns the ids of containers that hold an image and are not among ids.
func (d *Dir) leasesBeyond(ids map[string]bool) (others []string, err error) {
	if d.leases == nil {
		return nil, nil
	}
	holders, err := d.leases.Holders()
	for _, holder := range holders {
		holder, _, _ = strings.Cut(holder, ".")      // ID.1 holds an image that the container mounts
		if !ids[holder] && len(holder) == IDLength { // others may hold images under other names
			others = append(others, holder)
		}
	}
	return others, err
}

// RemoveTree is os.RemoveAll for directories that we made and whose modes are a
// container's: without root they may keep even their owner out.
func RemoveTree(dir string) error {
	err := os.RemoveAll(dir)
	if err == nil || os.Geteuid() == 0 || !errors.Is(err, os.ErrPermission) {
		return err
	}
	openUp(dir)
	return os.RemoveAll(dir)
}

// openUp lets their owner into dir and all directories below it. It follows no
// link. The removal will report what it can't change.
func openUp(dir string) {
	if unix.Fchmodat(unix.AT_FDCWD, dir, 0o700, 0) != nil {
		return
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return
	}
	for _, e := range entries {
		if e.IsDir() {
			openUp(dir + "/" + e.Name())
		}
	}
}

// RemoveAll is Remove, and deletes all volumes that were made for the container.
func (d *Dir) RemoveAll(name string) error {
	if c, err := d.Get(name); err == nil {
		name = c.Name
	}
	return d.removeWith(name, true)
}

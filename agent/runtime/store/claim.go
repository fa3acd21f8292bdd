package store

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// Leases keep images from being removed while containers need their layers. A
// holder is a container's id.
type Leases interface {
	Hold(holder string) error
	Release(holder string) error // releasing nothing is not an error
	Holders() ([]string, error)
}

// HoldImage makes a container hold its image, if images are held at all. Its record is
// there by then, so that removing the container ends the hold.
func (d *Dir) HoldImage(id string) error {
	if d.leases == nil {
		return nil
	}
	return d.leases.Hold(id)
}

// UseLeases makes containers of images hold them for as long as they exist.
func (d *Dir) UseLeases(l Leases) { d.leases = l }

// IDsFirst and IDsLast bound the ids systemd sets aside for containers:
// https://systemd.io/UIDS-GIDS
const (
	IDsFirst = 0x80000
	IDsLast  = 0x6fff0000

	IDsPerContainer = 65536

	idRanges = (IDsLast - IDsFirst) / IDsPerContainer
)

// claimIDs finds a range nobody uses and marks it as name's. The lock is held.
// Ranges are marked under run: a mark outlives neither its owner nor a reboot.
// Those that users have are left to them, unless they have all.
func (d *Dir) claimIDs(name string, users Delegated) (uint32, error) {
	hash := fnv.New32a()
	hash.Write([]byte(name))
	first := hash.Sum32() % idRanges
	if users.has(IDsFirst+first*IDsPerContainer) && users.Left() == 0 {
		users = nil
	}
	for i := range uint32(idRanges) {
		base := IDsFirst + (first+i)%idRanges*IDsPerContainer
		if users.has(base) {
			continue
		}
		mark := d.mark(base)
		owner, err := os.Readlink(mark)
		if err == nil && owner != name {
			if c, err := d.Read(owner); err == nil && c.Live != nil && c.Live.IDs == base || d.rangeUsed(base) {
				continue
			}
		}
		if err == nil {
			if err := os.Remove(mark); err != nil {
				return 0, fmt.Errorf("claim ids: %w", err)
			}
		}
		if err := os.Symlink(name, mark); err != nil {
			return 0, fmt.Errorf("claim ids: %w", err)
		}
		return base, nil
	}
	return 0, errors.New("claim ids: all 28,000 ranges are in use")
}

// rangeUsed says whether a container that runs has a range of ids, its own or that of a
// container that is gone.
func (d *Dir) rangeUsed(ids uint32) bool {
	all, err := d.List()
	return err != nil || slices.ContainsFunc(all, func(c *Container) bool { return c.Live != nil && c.Live.IDs == ids })
}

func (d *Dir) mark(ids uint32) string {
	return filepath.Join(d.run, "ids", strconv.FormatUint(uint64(ids), 10))
}

// Claim makes the container's directory and marks it as being set up by this
// process. A dead container of the same name is replaced when it was
// to be removed anyway, or when the same unit starts again; replaced
// reports that. Otherwise the error is ErrConflict.
func (d *Dir) Claim(rec Record, overlay, mapped bool) (ids uint32, replaced bool, err error) {
	unlock, err := d.Lock()
	if err != nil {
		return 0, false, err
	}
	defer unlock()
	old, err := d.Read(rec.Name)
	switch {
	case err != nil: // none, or one that was never finished, or that is damaged
		if live, e := d.Live(rec.Name); e == nil && live.Alive() {
			return 0, false, fmt.Errorf("%w: %s runs already, as process %d, and its record can't be read (%w); end that process first", ErrConflict, rec.Name, live.PID, err)
		}
	case old.Live != nil:
		return 0, false, fmt.Errorf("%w: %s runs already, as process %d; stop it first: nsrun stop %s", ErrConflict, rec.Name, old.Live.PID, rec.Name)
	case !old.Remove && (old.Unit == "" || old.Unit != rec.Unit):
		return 0, false, fmt.Errorf("%w: a stopped container is called %s; remove it: nsrun rm %s", ErrConflict, rec.Name, rec.Name)
	}
	if replaced, err = d.discard(rec.Name, old, false); err != nil {
		return 0, false, err
	}
	if overlay && unix.Access(d.Base(), unix.F_OK) != nil {
		if err := d.makeBase(); err != nil {
			return 0, false, fmt.Errorf("make %s: %w", d.Base(), err)
		}
	}
	next, err := d.makeContainer(rec, overlay)
	if err != nil {
		return 0, false, fmt.Errorf("make container %s: %w", rec.Name, err)
	}
	switch {
	case mapped && rec.IDsOf != "":
		live, err := d.Live(rec.IDsOf)
		if err != nil || !live.Alive() {
			return 0, false, fmt.Errorf("share the ids of %s: it has just ended; start it first", rec.IDsOf)
		}
		ids = live.IDs
	case mapped:
		if ids, err = d.claimIDs(rec.Name, ReadDelegated()); err != nil {
			return 0, false, err
		}
	}
	if err := d.SetLive(rec.Name, os.Getpid(), true, ids); err != nil {
		return 0, false, err
	}
	return ids, replaced, unix.Rename(next, d.Container(rec.Name))
}

// discard moves what is left of a container to the trash;
// moved says whether there was anything. c is what its record says, nil if it can't
// be read. If volumes is set, all volumes made for it are removed too, as for a
// container with --rm. The lock is held.
func (d *Dir) discard(name string, c *Container, volumes bool) (moved bool, err error) {
	if c != nil { // while there is a record that names them
		if err := d.Volumes().dropUnnamed(c, volumes || c.Remove); err != nil {
			return false, fmt.Errorf("remove container %s: %w", name, err)
		}
	}
	if c != nil && d.leases != nil {
		if err := d.leases.Release(c.ID); err != nil {
			return false, fmt.Errorf("remove container %s: %w", name, err)
		}
	}
	if live, err := d.Live(name); err == nil {
		if owner, err := os.Readlink(d.mark(live.IDs)); err == nil && owner == name {
			unix.Unlink(d.mark(live.IDs)) // otherwise the next start that tries that range takes it over
		}
		unix.Unlink(d.liveFile(name)) // one that stays names a process that has ended
	}
	d.Health().drop(name)
	to := filepath.Join(d.data, "trash", name+"."+strconv.FormatInt(time.Now().UnixNano(), 36))
	err = unix.Rename(d.Container(name), to)
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("remove container %s: %w", name, err)
	}
	return true, nil
}

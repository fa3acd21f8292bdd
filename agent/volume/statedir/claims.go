package statedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// A claim is a durable note that a directory is the cluster's own: it did not exist when a unit came, or
// it has arrived with one. No other directory is ever deleted. systemd makes a directory only at the
// unit's start, so a claim is open at first. Later it has the directory's identity, and so does not hold
// for another directory in that place.

const openClaim = "open"

func (d Dirs) claimFile(volume string) string {
	return filepath.Join(d.Root, "var/lib/clusterd/state-claims", volume)
}

// identity returns the inode and the time of birth of a volume's directory; empty if there is none.
func (d Dirs) identity(volume string) (string, error) {
	dir, err := d.Resolve(volume)
	if dir == "" || err != nil {
		return "", err
	}
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return "", err
	}
	return fmt.Sprint(st.Ino, st.Btime.Sec, st.Btime.Nsec), nil
}

func (d Dirs) writeClaim(volume, claim string) error {
	if err := os.MkdirAll(filepath.Dir(d.claimFile(volume)), 0o700); err != nil {
		return err
	}
	return atomicfile.Update(d.claimFile(volume), []byte(claim))
}

// claimInstalled claims the directory that has just been put in place.
func (d Dirs) claimInstalled(volume string) error {
	identity, err := d.identity(volume)
	if err != nil {
		return err
	}
	return d.writeClaim(volume, identity)
}

// UpdateClaims claims those directories of a unit, as [Dirs.NoteUser] has recorded them, that don't exist
// yet. It completes the claims of those that have been made since.
func (d Dirs) UpdateClaims(u unit.Name, isLeaving bool) (err error) {
	text, _ := os.ReadFile(filepath.Join(d.usersDir(), string(u))) // most units have no such directory
	for place := range strings.SplitSeq(string(text), "\n") {
		if _, isState := d.placesOf(place); isState {
			err = errors.Join(err, d.updateClaim(place, isLeaving))
		}
	}
	return err
}

func (d Dirs) updateClaim(volume string, isLeaving bool) error {
	identity, err := d.identity(volume)
	claim, _ := os.ReadFile(d.claimFile(volume)) // without the file, nothing is claimed
	switch {
	case err != nil:
		return err
	case identity == "" && isLeaving:
		return os.RemoveAll(d.claimFile(volume))
	case identity == "":
		return d.writeClaim(volume, openClaim)
	case string(claim) == openClaim:
		return d.writeClaim(volume, identity)
	}
	return nil
}

// CheckOwn returns an error if a volume's directory may also belong to something outside the cluster.
func (d Dirs) CheckOwn(volume string) error {
	identity, err := d.identity(volume)
	if err != nil {
		return err
	}
	claim, _ := os.ReadFile(d.claimFile(volume)) // without the file, nothing is claimed
	if string(claim) != openClaim && string(claim) != identity {
		return errors.New("it is not known to have been made for the unit")
	}
	if file := d.unitFileNaming(volume); file != "" {
		return fmt.Errorf("%s names it", file)
	}
	if pid := d.ProcessWithin(volume); pid != 0 {
		return fmt.Errorf("the process %d uses it", pid)
	}
	return nil
}

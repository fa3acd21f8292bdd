package store

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
	"github.com/clusterd/clusterd/unit/run"
)

// VolumeInfo is what was said of a named volume when it was made. One that a container
// made implicitly has none.
type VolumeInfo struct {
	Aliases []string // what units call it, such as pgdata.volume
	Labels  []string // NAME=value
	Options []string // type=, device= and o=, as mount(8) takes them; none: a directory
	Created time.Time
	Units   []string // that had it on the machine from which it came
	Origin  string   // identifies the state of the copy there, which the move was to remove
}

// infoFile is next to the volume. No volume has such a name.
func (vs Volumes) infoFile(name string) string { return vs.Entry(".about." + name) }

// Info returns what is known of a volume besides its name.
func (vs Volumes) Info(name string) (a VolumeInfo, err error) {
	data, err := kvfile.ReadFile(vs.infoFile(name))
	if errors.Is(err, os.ErrNotExist) {
		return a, nil
	}
	if err == nil {
		err = kvfile.Decode(data, a.fields)
	}
	if errors.Is(err, kvfile.ErrDamaged) {
		return VolumeInfo{}, fmt.Errorf("read about volume %s: %s: %w; the data is not affected; restart the volume's unit, or repeat its nsrun volume create", name, vs.infoFile(name), err)
	}
	if err != nil {
		return a, fmt.Errorf("read about volume %s: %w", name, err)
	}
	return a, nil
}

func (vs Volumes) writeInfo(name string, a VolumeInfo) error {
	if err := atomicfile.Update(vs.infoFile(name), kvfile.Encode(a.fields)); err != nil {
		return fmt.Errorf("write about volume %s: %w", name, err)
	}
	return nil
}

// Create makes a volume whose directory belongs to uid and gid. One that is
// there stays as it is, and gets a's aliases. Other volumes lose those aliases.
// A damaged record is replaced with a.
func (vs Volumes) Create(name string, a VolumeInfo, uid, gid int) error {
	if err := vs.record(name, a, uid, gid); err != nil {
		return err
	}
	_, err := vs.Ensure(name) // without the lock: a server that doesn't answer holds up a mount for minutes
	if errors.Is(err, errNeedsSecret) {
		return nil // the container that has the secret mounts it
	}
	return err
}

var errNeedsSecret = errors.New("its options need a secret that this container lacks; start the application that declares the volume")

// record is Create without the mounting.
func (vs Volumes) record(name string, a VolumeInfo, uid, gid int) error {
	unlock, err := vs.dir.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	_, err = os.Lstat(vs.Entry(name))
	isNew := err != nil
	had, err := vs.Info(name)
	damaged := errors.Is(err, kvfile.ErrDamaged)
	if err != nil && !damaged {
		return err
	}
	if !isNew && !damaged {
		a = had.withAliases(a.Aliases)
	}
	// The record comes first: a directory without it would stay a volume without its options.
	if damaged || a.needsRecord() || had.needsRecord() || had.Origin != "" {
		if err := errors.Join(os.MkdirAll(vs.Entry(""), 0o755), vs.dropAliases(name, a.Aliases), vs.writeInfo(name, a)); err != nil {
			return err
		}
	}
	if isNew || vs.isNewInPool(name) {
		if err := makeOwned(vs.Dir(name), uid, gid, isNew); err != nil {
			return fmt.Errorf("make volume %s: %w", name, err)
		}
	}
	return nil
}

func (a VolumeInfo) needsRecord() bool { return len(a.Aliases)+len(a.Labels)+len(a.Options) > 0 }

func (a VolumeInfo) withAliases(aliases []string) VolumeInfo {
	for _, alias := range aliases {
		if !slices.Contains(a.Aliases, alias) {
			a.Aliases = append(a.Aliases, alias)
		}
	}
	return a
}

// makeOwned makes a volume's directory, or gives an existing one its owner.
func makeOwned(dir string, uid, gid int, isNew bool) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	err := os.Chown(dir, uid, gid)
	if err != nil && isNew {
		return errors.Join(err, os.Remove(dir))
	}
	return errors.Join(err, atomicfile.SyncDir(dir), atomicfile.SyncDir(filepath.Dir(dir)))
}

// dropAliases takes them from all volumes but one.
func (vs Volumes) dropAliases(but string, aliases []string) error {
	return vs.eachInfo(func(name string, a VolumeInfo) error {
		left := slices.DeleteFunc(slices.Clone(a.Aliases), func(s string) bool { return slices.Contains(aliases, s) })
		if name == but || len(left) == len(a.Aliases) {
			return nil
		}
		a.Aliases = left
		return vs.writeInfo(name, a)
	})
}

func (vs Volumes) eachInfo(do func(name string, a VolumeInfo) error) error {
	files, err := filepath.Glob(vs.infoFile("*"))
	for _, file := range files {
		name := strings.TrimPrefix(filepath.Base(file), ".about.")
		a, readErr := vs.Info(name)
		if errors.Is(readErr, kvfile.ErrDamaged) {
			continue // the users of that volume are told; the others must not fail
		}
		if readErr == nil {
			readErr = do(name, a)
		}
		err = errors.Join(err, readErr)
	}
	return err
}

// Find returns the name of the volume that name stands for, which may be an
// alias. What ends in .volume is the file of a unit, which is to make it: if it isn't
// there the error is ErrNoVolume. Other names stand for themselves.
func (vs Volumes) Find(name string) (string, error) {
	file, isFile := strings.CutSuffix(name, ".volume")
	if !isFile {
		return name, nil
	}
	found := ""
	err := vs.eachInfo(func(volume string, a VolumeInfo) error {
		if slices.Contains(a.Aliases, name) {
			found = volume
		}
		return nil
	})
	if found != "" {
		return found, nil
	}
	if _, e := os.Lstat(vs.Entry(name)); e == nil {
		return name, nil
	}
	return "", errors.Join(err, fmt.Errorf("volume %s: %w; %s-volume.service makes it", name, ErrNoVolume, file))
}

// mount mounts what a volume's options say, unless it is mounted already. The
// mount is gone after a boot, so each start looks.
func (vs Volumes) mount(name string) error {
	a, err := vs.Info(name)
	if err != nil || len(a.Options) == 0 || isMount(vs.Entry(name)) {
		return err
	}
	var args []string
	device := "none"
	for _, option := range a.Options {
		switch key, value, _ := strings.Cut(option, "="); key {
		case "type":
			args = append(args, "-t", value)
		case "o":
			if vs.dir.fill != nil {
				value = vs.dir.fill(value)
			}
			if run.HasPlaceholder(value) {
				return fmt.Errorf("mount volume %s: %w", name, errNeedsSecret)
			}
			args = append(args, "-o", value)
		case "device":
			device = value
		}
	}
	said, err := exec.Command("mount", append(args, "--", device, vs.Entry(name))...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("mount volume %s: %w: %s", name, err, strings.TrimSpace(string(said)))
	}
	return nil
}

// isMount says whether something is mounted on a directory, without asking a server
// that may not answer.
func isMount(dir string) bool {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, dir, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, 0, &st)
	return err == nil && st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}

// MayAdopt is nil when a volume of that name can come from another machine: there is
// none, or an empty one that no container has.
func (vs Volumes) MayAdopt(name string) error {
	if !ValidName(name) {
		return fmt.Errorf("%q can't be the name of a volume", name)
	}
	entries, err := os.ReadDir(vs.Entry(name))
	switch holder, holdErr := vs.user(name, ""); {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil || holdErr != nil:
		return errors.Join(err, holdErr)
	case holder != nil:
		return fmt.Errorf("container %s has a volume %s here", holder.Name, name)
	case len(entries) > 0:
		return fmt.Errorf("there is a volume %s already, and it isn't empty", name)
	}
	return nil
}

// Adopt makes a volume of a directory that is next to it, which came from another
// machine, where these units had it. Its age counts from the start of the copy: what a
// unit wrote there since is newer.
func (vs Volumes) Adopt(name, dir string, units []string, origin string, began time.Time) error {
	unlock, err := vs.dir.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := vs.MayAdopt(name); err != nil {
		return err
	}
	a, err := vs.Info(name)
	if err != nil {
		return err
	}
	a.Created, a.Units, a.Origin = began, units, ""
	if err := vs.writeInfo(name, a); err != nil {
		return err
	}
	if err := unix.Rename(dir, vs.Entry(name)); err != nil { // over the empty one
		return fmt.Errorf("make volume %s: %w", name, err)
	}
	a.Origin = origin // only now: it allows the removal of the source
	return vs.writeInfo(name, a)
}

// forgetOrigin is for a new volume whose predecessor was deleted without its record.
func (vs Volumes) forgetOrigin(name string) error {
	a, err := vs.Info(name)
	if err != nil || a.Origin == "" {
		return err
	}
	a.Origin = ""
	return vs.writeInfo(name, a)
}

func (a *VolumeInfo) fields(c *kvfile.Codec) {
	kvfile.List(c, "aliases", &a.Aliases)
	kvfile.List(c, "labels", &a.Labels)
	kvfile.List(c, "options", &a.Options)
	kvfile.List(c, "units", &a.Units)
	kvfile.Time(c, "created", &a.Created)
	kvfile.Text(c, "origin", &a.Origin)
}

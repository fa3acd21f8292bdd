package systemd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// hostDirs are the directories in which a machine has units of its own. See
// systemd.unit(5), unit file load path.
var hostDirs = []string{
	"/etc/systemd/system.control", "/run/systemd/system.control", "/run/systemd/transient",
	"/run/systemd/generator.early", "/etc/systemd/system", "/etc/systemd/system.attached",
	"/run/systemd/system.attached", "/run/systemd/generator", "/usr/local/lib/systemd/system",
	"/usr/lib/systemd/system", "/lib/systemd/system", "/run/systemd/generator.late",
}

// readsAlso takes note of where this machine's systemd looks for units: some systems have
// more places than hostDirs.
func (d *Driver) readsAlso(unitPath []string) {
	dirs := slices.Clone(hostDirs)
	for _, dir := range unitPath {
		if !slices.Contains(dirs, dir) && dir != "/run/systemd/system" {
			dirs = append(dirs, dir)
		}
	}
	d.ownDirs.Store(&dirs)
}

// UnitDir is where unit files are written.
func (d *Driver) UnitDir() string { return d.unitDir }

// files reads what is on disk for a unit.
func (d *Driver) files(u unit.Name) agent.State {
	var s agent.State
	s.File, _ = os.ReadFile(d.path(u)) // what can't be read is taken for somebody else's below
	if _, err := os.Lstat(d.path(u)); err == nil && s.File == nil {
		s.Taken = d.path(u)
	}
	s.DropIn, _ = os.ReadFile(d.dropIn(u)) // if it can't be read it is written again
	if s.Taken == "" {
		s.Taken = d.taken(u)
	}
	return s
}

// taken looks for the unit, or the template it is an instance of, among the
// machine's own.
func (d *Driver) taken(u unit.Name) string {
	names := []string{string(u)}
	if prefix, rest, ok := strings.Cut(string(u), "@"); ok {
		if dot := strings.LastIndexByte(rest, '.'); dot > 0 {
			names = append(names, prefix+"@"+rest[dot:])
		}
	}
	dirs := hostDirs
	if told := d.ownDirs.Load(); told != nil {
		dirs = *told
	}
	for _, dir := range dirs {
		if dir == d.unitDir {
			continue
		}
		for _, name := range names {
			path := filepath.Join(dir, name)
			if _, err := os.Lstat(path); err == nil {
				return path
			}
		}
	}
	return ""
}

func (d *Driver) dropIn(u unit.Name) string {
	return filepath.Join(d.path(u)+".d", agent.DropInName)
}

// write puts a unit's drop-in, links and file in place; the file last, so that
// systemd never loads it without the others.
func (d *Driver) write(s agent.Action, had, links []link) error {
	u := s.Unit
	if path := d.taken(u); path != "" {
		return fmt.Errorf("write %s: the machine has a unit of that name, %s; rename one of them", u, path)
	}
	if err := os.MkdirAll(d.unitDir, 0o755); err != nil {
		return fmt.Errorf("write %s: %w", u, err)
	}
	if err := d.writeDropIn(u, s.DropIn); err != nil {
		return fmt.Errorf("write %s: %w", u, err)
	}
	if err := d.writeLinks(u, had, links); err != nil {
		return fmt.Errorf("write %s: %w", u, err)
	}
	if err := writeNewer(d.path(u), s.File); err != nil {
		return fmt.Errorf("write %s: %w", u, err)
	}
	return nil
}

// writeNewer gives a file a later time than the one that it replaces, even within one tick of the
// clock or after the clock was set back. Only then does systemd say that a unit needs a reload.
func writeNewer(path string, content []byte) error {
	old, absent := os.Stat(path)
	if err := atomicfile.WritePublic(path, content); err != nil || absent != nil {
		return err
	}
	earliest := old.ModTime().Add(time.Millisecond)
	written, err := os.Stat(path)
	if err != nil || written.ModTime().After(earliest) {
		return err
	}
	return os.Chtimes(path, earliest, earliest)
}

func (d *Driver) writeDropIn(u unit.Name, content []byte) error {
	if len(content) == 0 {
		return d.removeDropIn(u)
	}
	dir := filepath.Dir(d.dropIn(u))
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755)); err != nil {
		return err
	}
	return atomicfile.WritePublic(d.dropIn(u), content)
}

func (d *Driver) removeDropIn(u unit.Name) error {
	if err := os.Remove(d.dropIn(u)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_ = os.Remove(filepath.Dir(d.dropIn(u))) // stays if somebody else has a drop-in there
	return nil
}

func (d *Driver) remove(u unit.Name, had []link) error {
	if err := os.Remove(d.path(u)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", u, err)
	}
	if err := errors.Join(d.removeDropIn(u), d.writeLinks(u, had, nil)); err != nil {
		return fmt.Errorf("remove %s: %w", u, err)
	}
	return nil
}

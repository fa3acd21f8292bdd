package store

import (
	"os"
	"path/filepath"
)

// HoldPrefix begins the name of a file beside a replicated volume. While it exists, containers wait:
// the volume is new, and its name has backups or may have some.
const HoldPrefix = ".hold."

// IsHeld says that no container may start with a volume yet.
func (d *Dir) IsHeld(name string) bool {
	dir, pooled := d.Pooled(name)
	if !pooled {
		return false
	}
	_, err := os.Lstat(filepath.Join(filepath.Dir(dir), HoldPrefix+name))
	return err == nil
}

func (d *Dir) seedFile(name string) string { return d.volume(".seed." + name) }

// MarkSeed notes that an import creates a volume, as for a directory of a compose project. It then
// counts as new although it has files.
func (d *Dir) MarkSeed(name string) error { return os.WriteFile(d.seedFile(name), nil, 0o600) }

// IsSeed says that an import has created a volume, and that no container has had it since.
func (d *Dir) IsSeed(name string) bool {
	_, err := os.Lstat(d.seedFile(name))
	return err == nil
}

// ForgetSeed undoes MarkSeed. If that fails, the cost is one more look for backups.
func (d *Dir) ForgetSeed(name string) { _ = os.Remove(d.seedFile(name)) }

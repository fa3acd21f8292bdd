package store

import (
	"os"
	"path/filepath"
)

// HoldPrefix begins the name of a file beside a replicated volume. While it exists, containers wait:
// the volume is new, and its name has backups or may have some.
const HoldPrefix = ".hold."

// IsHeld says that no container may start with a volume yet.
func (vs Volumes) IsHeld(name string) bool {
	dir, pooled := vs.Pooled(name)
	if !pooled {
		return false
	}
	_, err := os.Lstat(filepath.Join(filepath.Dir(dir), HoldPrefix+name))
	return err == nil
}

func (vs Volumes) seedFile(name string) string { return vs.Entry(".seed." + name) }

// MarkSeed notes that an import creates a volume, as for a directory of a compose project. It then
// counts as new although it has files.
func (vs Volumes) MarkSeed(name string) error { return os.WriteFile(vs.seedFile(name), nil, 0o600) }

// IsSeed says that an import has created a volume, and that no container has had it since.
func (vs Volumes) IsSeed(name string) bool {
	_, err := os.Lstat(vs.seedFile(name))
	return err == nil
}

// ForgetSeed undoes MarkSeed. If that fails, the cost is one more look for backups.
func (vs Volumes) ForgetSeed(name string) { _ = os.Remove(vs.seedFile(name)) }

package hostsim

import (
	"io/fs"
	"path/filepath"
)

// Files returns the content of all files with a name, by path, also of a pool that can't be mounted.
// It flushes nothing.
func (d *Disk) Files(name string) map[string]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	found := map[string]string{}
	must(filepath.WalkDir(d.root, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Name() == name {
			found[path] = string(readFile(path, d.buffer[:]))
		}
		return nil // a process that is ending may remove directories
	}))
	if d.unmounted {
		d.durable.walk(d.root, func(path string, n *node) {
			if d.inPool(path) && filepath.Base(path) == name {
				found[path] = n.data
			}
		})
	}
	return found
}

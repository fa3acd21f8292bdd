package fence

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"sync"
)

// Memory is the [Disk] of a simulated machine, for which real files would be too slow: they are
// written and read again every second. The zero value is empty.
type Memory struct {
	mu    sync.Mutex
	files map[string]string
}

func (d *Memory) Read(name string) (string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	text, there := d.files[name]
	if !there {
		return "", fmt.Errorf("read %s: %w", name, fs.ErrNotExist)
	}
	return text, nil
}

// Has says whether there is such a file.
func (d *Memory) Has(name string) bool {
	_, err := d.Read(name)
	return err == nil
}

func (d *Memory) Replace(name, text string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.files == nil {
		d.files = map[string]string{}
	}
	d.files[name] = text
	return nil
}

func (d *Memory) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.files, name)
	return nil
}

func (d *Memory) Names(dir string) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var names []string
	for name := range d.files {
		if path.Dir(name) == path.Clean(dir) {
			names = append(names, path.Base(name))
		}
	}
	slices.Sort(names)
	return names, nil
}

// Clone returns what is there at this moment.
func (d *Memory) Clone() *Memory {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &Memory{files: maps.Clone(d.files)}
}

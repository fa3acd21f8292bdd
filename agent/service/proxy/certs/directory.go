package certs

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// load reads the directory. A file has the name of its host, without a suffix: a host name may be
// nearly as long as a file name.
func (m *Manager) load() {
	files, _ := os.ReadDir(m.config.Dir) // saving reports what is wrong with it
	for _, file := range files {
		name := route.Host(file.Name())
		text, err := os.ReadFile(filepath.Join(m.config.Dir, file.Name()))
		h := &host{}
		if err == nil {
			h.served, err = parse(text)
		}
		if err != nil {
			m.config.Log.Warn("certificate not readable", "host", name, "error", err)
			m.unsaved[name] = nil
			continue
		}
		m.hosts[name] = h
	}
}

// save writes or removes one file.
func (m *Manager) save(context.Context) (time.Duration, error) {
	name, text, ok := m.takeUnsaved()
	if !ok {
		return idle, nil
	}
	path := filepath.Join(m.config.Dir, string(name))
	err := os.MkdirAll(m.config.Dir, 0o700)
	if err == nil && text != nil {
		err = atomicfile.WriteSync(m.config.Dir, path, text)
	} else if err == nil {
		err = os.Remove(path)
	}
	if err == nil || text == nil && errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, newer := m.unsaved[name]; !newer {
		m.unsaved[name] = text
	}
	return 0, err
}

func (m *Manager) takeUnsaved() (route.Host, []byte, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, text := range m.unsaved {
		delete(m.unsaved, name)
		return name, text, true
	}
	return "", nil, false
}

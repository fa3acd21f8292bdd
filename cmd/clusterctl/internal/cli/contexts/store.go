package contexts

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/smallfile"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// ErrUnknown is the error for a name that no context has.
var ErrUnknown = errors.New("no such context")

// Store is the user's files. Any number of commands may use them at once.
type Store struct {
	config, state string // directories; empty: the user has no home
}

// Open finds the directories. It creates nothing.
func Open(getenv func(string) string) Store {
	dir := func(variable, inHome, below string) string {
		if getenv(variable) == "" && getenv("HOME") == "" {
			return ""
		}
		return filepath.Join(cmp.Or(getenv(variable), filepath.Join(getenv("HOME"), inHome)), below)
	}
	return Store{dir("XDG_CONFIG_HOME", ".config", "clusterctl/contexts"), dir("XDG_STATE_HOME", ".local/state", "clusterctl")}
}

func (s Store) file(name string) string { return filepath.Join(s.config, name+".conf") }
func (s Store) currentFile() string     { return filepath.Join(s.config, "current") }

// Names lists the contexts, sorted.
func (s Store) Names() (names []string, err error) {
	entries, err := os.ReadDir(s.config)
	for _, e := range entries {
		if name, is := strings.CutSuffix(e.Name(), ".conf"); is && CheckName(name) == nil {
			names = append(names, name)
		}
	}
	return names, unlessMissing(err)
}

// Get reads a context.
func (s Store) Get(name string) (Context, error) {
	c, _, err := s.read(name)
	c.Name = name
	return c, err
}

func (s Store) read(name string) (Context, []byte, error) {
	unknown := fmt.Errorf("%w: %q; clusterctl context lists them", ErrUnknown, name)
	if s.config == "" || CheckName(name) != nil {
		return Context{}, nil, unknown
	}
	content, err := smallfile.Read(s.file(name))
	if err != nil {
		return Context{}, nil, cmp.Or(unlessMissing(err), unknown)
	}
	// Save adds lines to this text, so it keeps its mark as a unit file does. Reading memory can't fail.
	text, _ := io.ReadAll(textfile.NewUnitReader(bytes.NewReader(content)))
	c, err := parse(s.file(name), text)
	return c, text, err
}

// Current returns the name of the chosen context, or [Default].
func (s Store) Current() (string, error) {
	if s.config == "" {
		return Default, nil
	}
	text, err := smallfile.ReadText(s.currentFile())
	return cmp.Or(strings.TrimSpace(string(text)), Default), unlessMissing(err)
}

// Use chooses a context, or [Default].
func (s Store) Use(name string) error {
	if _, err := s.Get(name); err != nil && name != Default {
		return err
	}
	return s.locked(func() error { return replace(s.currentFile(), []byte(name+"\n")) })
}

// ErrTaken is the error for a name that another cluster has.
var ErrTaken = errors.New("it is another cluster's")

// Save creates a context, or merges c's settings into it.
func (s Store) Save(c Context) error {
	if err := CheckName(c.Name); err != nil {
		return err
	}
	return s.locked(func() error {
		was, text, err := s.read(c.Name)
		switch {
		case errors.Is(err, ErrUnknown):
		case err != nil:
			return err
		case s.Recall(was).Cluster != c.Cluster:
			return fmt.Errorf("%w; choose another name, or first run clusterctl context remove %s", ErrTaken, c.Name)
		}
		text = c.appendChanges(text, was)
		if _, err := parse(s.file(c.Name), text); err != nil {
			return err
		}
		if err := replace(s.file(c.Name), text); err != nil {
			return err
		}
		return s.dropUnusedCredentials(was)
	})
}

// Remove deletes a context, also one that can't be read. If it was chosen, [Default] is.
func (s Store) Remove(name string) error {
	c, err := s.Get(name)
	if errors.Is(err, ErrUnknown) {
		return err
	}
	return s.locked(func() error {
		if current, _ := s.Current(); current == name {
			if err := atomicfile.Remove(s.currentFile()); err != nil {
				return err
			}
		}
		return errors.Join(atomicfile.Remove(s.file(name)), s.Forget(c), s.dropUnusedCredentials(c))
	})
}

// CheckWritable says why no context could be saved.
func (s Store) CheckWritable() error {
	return s.locked(func() error { return nil })
}

// locked runs change while no other command changes contexts.
func (s Store) locked(change func() error) error {
	if s.config == "" {
		return errors.New("there is no directory for contexts; set HOME or XDG_CONFIG_HOME")
	}
	if err := makeDir(s.config); err != nil {
		return fmt.Errorf("%w; set XDG_CONFIG_HOME to a directory that you can write", err)
	}
	lock, err := os.OpenFile(filepath.Join(s.config, ".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return fmt.Errorf("%w; set XDG_CONFIG_HOME to a directory that you can write", err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	return change()
}

// memoryFile depends on the configuration, so that an edited Endpoint= or a new CA begins afresh.
func (s Store) memoryFile(c Context) string {
	authority, _ := smallfile.ReadText(c.CA) // the connection reports a missing file
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", c.Cluster, c.Endpoints, authority))
	if c.Cluster == "" && len(c.Logins) > 0 {
		key = sha256.Sum256(fmt.Appendf(key[:], "%q", c.Configured()))
	}
	return filepath.Join(s.state, fmt.Sprintf("%x.json", key[:12]))
}

// Recall returns what is remembered of a context. A damaged file counts as missing.
func (s Store) Recall(c Context) (m Memory) {
	if s.state != "" {
		if text, err := smallfile.Read(s.memoryFile(c)); err != nil || json.Unmarshal(text, &m) != nil {
			m = Memory{}
		}
	}
	if m.Reached == nil {
		m.Reached = map[string]registry.MachineID{}
	}
	m.Cluster = cmp.Or(c.Cluster, m.Cluster)
	return m
}

// Remember writes m, if it is news. Of two commands at once the later one wins.
func (s Store) Remember(c Context, m Memory) error {
	if s.state == "" {
		return errors.New("neither HOME nor XDG_STATE_HOME is set")
	}
	text, err := json.Marshal(m)
	if err = cmp.Or(err, makeDir(s.state)); err != nil {
		return err
	}
	return replace(s.memoryFile(c), text)
}

// Forget deletes what is remembered of a context.
func (s Store) Forget(c Context) error {
	if s.state == "" {
		return nil
	}
	return unlessMissing(atomicfile.Remove(s.memoryFile(c)))
}

// replace survives a power cut, and keeps a link into a repository of dotfiles.
func replace(file string, text []byte) error {
	if old, err := smallfile.Read(file); err == nil && bytes.Equal(old, text) {
		return nil
	}
	if target, err := filepath.EvalSymlinks(file); err == nil {
		file = target
	}
	return atomicfile.WriteSync(filepath.Dir(file), file, text)
}

// makeDir is [os.MkdirAll] that survives a power cut. Under sudo -E it refuses, because root's
// files would lock the user out.
func makeDir(dir string) error {
	if info, err := os.Stat(dir); err == nil {
		if os.Geteuid() == 0 && info.Sys().(*syscall.Stat_t).Uid != 0 {
			return fmt.Errorf("%s belongs to another user than root", dir)
		}
		return nil
	} else if !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return err
	}
	if err := makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(dir))
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

package bundle

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// Hook keeps the bundled files of this machine's units. Make it with New.
type Hook struct {
	hook.Nop
	env hook.Env
	dir string
}

var _ hook.Sweeper = (*Hook)(nil)

// New returns the hook. Rendered units expect dir to be unit/bundle's Dir.
func New(env hook.Env, dir string) *Hook { return &Hook{env: env, dir: dir} }

// Notify writes the bundle of a unit file that was fetched.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	if e != hook.Fetched {
		return nil
	}
	return install(ctx, h.env.Store, h.dir, u.Source)
}

// Sweep removes the bundles that no unit uses.
func (h *Hook) Sweep(inUse func(unit.Hash) bool) {
	there, err := os.ReadDir(h.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.env.Log.Warn("bundled files not checked", "error", err)
	}
	for _, e := range there {
		if inUse(unit.Hash(e.Name())) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(h.dir, e.Name())); err != nil {
			h.env.Log.Warn("bundled files of a unit not removed", "file", e.Name(), "error", err)
		}
	}
}

// install fetches the files that a unit file lists and writes them below dir, unless they are there.
func install(ctx context.Context, store registry.Records, dir string, text []byte) error {
	_, files := bundle.Cut(text)
	files = slices.DeleteFunc(files, bundle.File.IsProgram)
	if len(files) == 0 {
		return nil
	}
	h := unit.HashOf(text)
	to := filepath.Join(dir, string(h))
	if intact(to, files) {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("write files of unit file %s: %w; this version's clusterd.service gives clusterd that directory", h.Short(), err)
	}
	temporary, err := os.MkdirTemp(dir, ".new-") // 0700
	if err != nil {
		return fmt.Errorf("write files of unit file %s: %w", h.Short(), err)
	}
	defer os.RemoveAll(temporary)
	for _, f := range files {
		var content []byte
		if f.Hash != "" {
			if content, err = hook.FetchFile(ctx, store, f.Hash); err != nil {
				return fmt.Errorf("%s, which is bundled with unit file %s: %w", f.Path, h.Short(), err)
			}
		}
		if err := writeFile(temporary, f, content); err != nil {
			return fmt.Errorf("write %s, which is bundled with unit file %s: %w", f.Path, h.Short(), err)
		}
	}
	if err := errors.Join(os.RemoveAll(to), os.Rename(temporary, to)); err != nil {
		return fmt.Errorf("write files of unit file %s: %w", h.Short(), err)
	}
	return nil
}

// writeFile writes one file or directory; its parents need not be listed.
func writeFile(dir string, f bundle.File, content []byte) error {
	to := filepath.Join(dir, filepath.FromSlash(f.Path))
	if f.Hash == "" {
		return errors.Join(os.MkdirAll(to, 0o755), os.Chmod(to, f.Mode))
	}
	return errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, content, 0o600), os.Chmod(to, f.Mode))
}

// intact says whether all files are there as they came. The machine may have lost its
// power just after they were written.
func intact(dir string, files []bundle.File) bool {
	for _, f := range files {
		at := filepath.Join(dir, filepath.FromSlash(f.Path))
		info, err := os.Lstat(at)
		if err != nil || info.IsDir() != (f.Hash == "") || info.Mode().Perm() != f.Mode {
			return false
		}
		if f.Hash == "" {
			continue
		}
		if content, err := os.ReadFile(at); err != nil || unit.HashOf(content) != f.Hash {
			return false
		}
	}
	return true
}

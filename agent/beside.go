package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// What comes with a unit's text is kept in a directory for that text, which is complete
// or not there. It is written when the text is fetched, before the unit's file can be.

// layOut fetches what comes with a text and writes it below dir, unless it is there.
func layOut(ctx context.Context, store registry.Records, dir string, text []byte) error {
	_, files := bundle.Cut(text)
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
			if content, err = fetchFile(ctx, store, f.Hash); err != nil {
				return fmt.Errorf("%s, which comes with unit file %s: %w", f.Path, h.Short(), err)
			}
		}
		if err := writeBeside(temporary, f, content); err != nil {
			return fmt.Errorf("write %s, which comes with unit file %s: %w", f.Path, h.Short(), err)
		}
	}
	if err := errors.Join(os.RemoveAll(to), os.Rename(temporary, to)); err != nil {
		return fmt.Errorf("write files of unit file %s: %w", h.Short(), err)
	}
	return nil
}

// writeBeside writes one file or directory; its parents need not be listed.
func writeBeside(dir string, f bundle.File, content []byte) error {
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

// dropBeside removes what came with texts that no unit here has any more, once that is
// known of all units.
func (a *Agent) dropBeside() {
	if !a.leftovers || !a.synced || len(a.asked) > 0 {
		return
	}
	there, err := os.ReadDir(a.BesideDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.Log.Warn("files beside units not checked", "error", err)
	}
	used := map[string]bool{}
	for _, m := range a.units {
		if !m.known || m.working {
			return // it is looked at again soon
		}
		if m.want != nil && m.want.Target != registry.Target_GONE {
			used[string(m.want.File)] = true
		}
	}
	a.leftovers = false
	for _, e := range there {
		if used[e.Name()] || a.namesBeside(e.Name()) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(a.BesideDir, e.Name())); err != nil {
			a.Log.Warn("files beside a unit not removed", "file", e.Name(), "error", err)
		}
	}
}

// namesBeside says whether what systemd has of some unit names a directory here.
func (a *Agent) namesBeside(name string) bool {
	for _, m := range a.units {
		if bytes.Contains(m.state.File, []byte(name)) {
			return true
		}
	}
	return false
}

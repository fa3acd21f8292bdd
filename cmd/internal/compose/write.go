package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Write writes the units and their files into a directory that is new or empty. If it fails, the
// directory is as it was.
func (p *Project) Write(dir string) (err error) {
	entries, err := os.ReadDir(dir)
	isNew := errors.Is(err, fs.ErrNotExist)
	if err != nil && !isNew {
		return err
	} else if len(entries) > 0 {
		return fmt.Errorf("%s is not empty; name a new directory, so that nothing is overwritten", dir)
	}
	defer func() {
		if err == nil {
			return
		}
		written, _ := os.ReadDir(dir)
		for _, e := range written {
			_ = os.RemoveAll(filepath.Join(dir, e.Name())) // the first error is the one to report
		}
		if isNew {
			_ = os.Remove(dir)
		}
	}()
	files := slices.Clone(p.Files)
	for _, u := range p.Units {
		files = append(files, File{Path: u.File, Mode: 0o644, Content: u.Text})
	}
	for _, f := range files {
		path := filepath.Join(dir, f.Path)
		if f.Mode.IsDir() {
			err = os.MkdirAll(path, 0o755)
		} else if err = os.MkdirAll(filepath.Dir(path), 0o755); err == nil {
			err = os.WriteFile(path, f.Content, f.Mode)
		}
		if err != nil {
			return err
		}
	}
	// Modes are part of a unit's version, so the umask must not change them. A directory's may forbid writing.
	for _, f := range slices.Backward(files) {
		if err := os.Chmod(filepath.Join(dir, f.Path), f.Mode.Perm()); err != nil {
			return err
		}
	}
	return atomicfile.SyncFS(dir)
}

// Preparations name what apply would do for the compose file, but not for its units. printed says
// that the units were only printed.
func (p *Project) Preparations(printed bool) (notes []string) {
	if printed && len(p.Files) > 0 {
		notes = append(notes, "the units bundle files; to get those, too, add -o DIRECTORY")
	}
	for _, s := range p.Needs.Secrets {
		notes = append(notes, fmt.Sprintf("the units need a secret: clusterctl secret set --set %s %s", p.Name, s.Name))
	}
	for _, s := range p.Needs.Seeds {
		notes = append(notes, fmt.Sprintf("the volume %s begins empty, unless you send the content of %s with clusterctl volume import", s.Volume, s.Shown))
	}
	for _, n := range p.Needs.Networks {
		notes = append(notes, fmt.Sprintf("the units need a shared network: printf '%s' | clusterctl submit --name %s.network -",
			strings.ReplaceAll(string(n.Text), "\n", `\n`), strings.TrimSuffix(string(n.Unit), "-network.service")))
	}
	return notes
}

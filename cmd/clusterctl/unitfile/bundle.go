package unitfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/unitdir"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

// withFiles reads the files next to the unit's file that its text names, such as
// EnvironmentFile=./app.env, and adds them to the text; see package beside. Files
// that can't come along are remembered, and reported when the text is checked.
func (d *Source) withFiles() error {
	d.Local, _ = bundle.Cut(d.Local) // of a text that another program printed
	f, err := unit.Parse(string(d.Name), d.Local)
	if err != nil {
		return nil // reported when the text is checked
	}
	named := container.BundledFiles(d.checkedAs(f), f)
	if len(named) == 0 {
		return nil
	}
	root, err := os.OpenRoot(filepath.Dir(d.File))
	if err != nil {
		return err
	}
	defer root.Close()
	c := &collection{root: root.FS(), files: map[string]bundle.File{}, contents: map[unit.Hash][]byte{}}
	for _, n := range named {
		if _, err := fs.Stat(c.root, n.Path); n.Optional && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		c.leftOut = nil
		if err := c.add(n.Path); err != nil {
			what, fix, _ := strings.Cut(err.Error(), "; ")
			d.Stay = append(d.Stay, unit.Problem{SyntaxError: unit.SyntaxError{Line: n.Line, What: what, Fix: fix}})
			continue
		}
		d.checkTravelling(c, n)
	}
	files := make([]bundle.File, 0, len(c.files))
	for _, f := range c.files {
		files = append(files, f)
	}
	slices.SortFunc(files, func(a, b bundle.File) int { return strings.Compare(a.Path, b.Path) })
	d.Local, d.Contents = bundle.Append(d.Local, files), c.contents
	if len(d.Local) > unit.FileMax {
		return fmt.Errorf("with the names of its files it has %d bytes; a unit file has at most %d", len(d.Local), unit.FileMax)
	}
	return nil
}

// collection is what comes with one unit.
type collection struct {
	root     fs.FS // no link leads out of it
	files    map[string]bundle.File
	contents map[unit.Hash][]byte
	total    int64
	leftOut  []string // files of version control and of editors, below the path that was added last
}

// add reads a file, or a directory with all that is in it but the files of version control
// and editors. Links are followed: a machine gets what they lead to.
func (c *collection) add(name string) error {
	if _, known := c.files[name]; known {
		return nil
	}
	if !fs.ValidPath(name) {
		return fmt.Errorf("./%q: its name is not UTF-8; rename it", name)
	}
	info, err := fs.Stat(c.root, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("./%s doesn't exist, but is to be bundled with the unit: put it next to the unit file, or write the absolute path of a file that the machines have", name)
	case err != nil:
		return c.unreadable(name, err)
	case len(c.files) == bundle.CountMax:
		return fmt.Errorf("./%s: more than %d files and directories would be bundled with the unit; put them into an image or a volume", name, bundle.CountMax)
	}
	// Write permission for others is left out: it differs from one checkout of a repository to
	// the next, and nobody writes to these files.
	f := bundle.File{Path: name, Mode: info.Mode().Perm() &^ 0o022}
	if info.IsDir() {
		c.files[name] = f
		entries, err := fs.ReadDir(c.root, name)
		if err != nil {
			return c.unreadable(name, err)
		}
		for _, e := range entries {
			if entry := path.Join(name, e.Name()); unitdir.IsToolFile(e.Name()) {
				c.leftOut = append(c.leftOut, "./"+entry)
			} else if err := c.add(entry); err != nil {
				return err
			}
		}
		return nil
	}
	if c.total += info.Size(); !info.Mode().IsRegular() {
		return fmt.Errorf("./%s is neither a file nor a directory; only files and directories can be bundled", name)
	} else if info.Size() > bundle.SizeMax || c.total > bundle.TotalMax {
		return fmt.Errorf("./%s has %d KiB: a bundled file may have %d KiB, and all together %d MiB; put it into an image or a volume",
			name, (info.Size()+1023)>>10, bundle.SizeMax>>10, bundle.TotalMax>>20)
	}
	content, err := fs.ReadFile(c.root, name)
	if err != nil {
		return c.unreadable(name, err)
	}
	f.Hash = unit.HashOf(content)
	c.files[name], c.contents[f.Hash] = f, content
	return nil
}

func (c *collection) unreadable(name string, err error) error {
	var at *fs.PathError
	if errors.As(err, &at) {
		err = at.Err
	}
	if strings.Contains(err.Error(), "escapes") { // package os does not export that error
		return fmt.Errorf("./%s is a link that leads out of the directory of the unit file; put the file itself there", name)
	}
	return fmt.Errorf("./%s can't be read: %w; it is to be bundled with the unit", name, err)
}

// withStay reports the files that can't come along, in place of other problems with the
// lines that name them.
func (d Source) withStay(problems []unit.Problem) []unit.Problem {
	problems = slices.DeleteFunc(problems, func(p unit.Problem) bool {
		return !p.Warning && slices.ContainsFunc(d.Stay, func(s unit.Problem) bool { return s.Line == p.Line })
	})
	problems = append(problems, d.Stay...)
	slices.SortStableFunc(problems, func(a, b unit.Problem) int { return cmp.Compare(a.Line, b.Line) })
	return problems
}

// WarnOfFiles prints the warnings that the API can't give, since it sees no local files.
func WarnOfFiles(p *cli.Program, all []Source, allowUnknown bool) {
	said := map[string]bool{}
	for _, d := range all {
		for _, w := range d.fileProblems(allowUnknown) {
			if text := w.Error(); w.Warning && !said[text] {
				said[text] = true
				p.Note("clusterctl: warning: %s", text)
			}
		}
	}
}

// Send adds the unit's text, and what comes with it, to what a request brings.
func (d Source) Send(files map[unit.Hash][]byte) {
	files[unit.HashOf(d.Local)] = d.Local
	maps.Copy(files, d.Contents)
}

package unitfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/container/envfile"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// withFiles reads the files next to the unit's file that its text names, such as
// EnvironmentFile=./app.env, and adds them to the text; see package bundle. Files
// that can't come along are remembered, and reported when the text is checked.
func (d *Source) withFiles() error {
	d.Text, _ = bundle.Cut(d.Text) // of a text that another program printed
	f, err := unit.Parse(string(d.Name), d.Text)
	if err != nil {
		return nil // reported when the text is checked
	}
	named := container.BundledFiles(d.checkedAs(f), f)
	if len(named) == 0 {
		return nil
	}
	root, done, err := d.files()
	if err != nil {
		return err
	}
	defer done()
	c := &collection{root: root, files: map[string]bundle.File{}, contents: map[unit.Hash][]byte{}}
	for _, n := range named {
		if n.Use.IsProgram() {
			continue
		}
		if _, err := fs.Stat(c.root, n.Path); n.Optional && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		c.leftOut = nil
		if err := c.add(n.Path); err != nil {
			what, fix := suggest.Split(err)
			d.Unbundled = append(d.Unbundled, unit.Problem{SyntaxError: unit.SyntaxError{Line: n.Line, What: what, Fix: fix}})
			continue
		}
		d.checkBundled(c, n)
	}
	files := slices.AppendSeq(d.packPrograms(root, named), maps.Values(c.files))
	slices.SortFunc(files, bundle.Compare)
	d.Text, d.Contents = bundle.Append(d.Text, files), c.contents
	if len(d.Text) > unit.FileMax {
		return fmt.Errorf("with the names of its files it has %d bytes; a unit file has at most %d", len(d.Text), unit.FileMax)
	}
	return nil
}

// files opens the directory that the unit's paths begin in.
func (d Source) files() (_ fs.FS, done func(), _ error) {
	if d.made != nil {
		return d.made.files, func() {}, nil
	}
	return d.layers.Files(d.File)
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
		return suggest.Fix(fmt.Sprintf("./%q: its name is not UTF-8", name), "rename it")
	}
	info, err := fs.Stat(c.root, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("./%s doesn't exist, but is to be bundled with the unit: put it next to the unit file, or write the absolute path of a file that the machines have", name)
	case err != nil:
		return c.unreadable(name, err)
	case len(c.files) == bundle.CountMax:
		return suggest.Fix(fmt.Sprintf("./%s: more than %d files and directories would be bundled with the unit", name, bundle.CountMax), "put them into an image or a volume")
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
		return suggest.Fix(fmt.Sprintf("./%s is neither a file nor a directory", name), "only files and directories can be bundled")
	} else if info.Size() > bundle.SizeMax || c.total > bundle.TotalMax {
		return suggest.Fix(fmt.Sprintf("./%s has %d KiB: a bundled file may have %d KiB, and all together %d MiB", name, (info.Size()+1023)>>10, bundle.SizeMax>>10, bundle.TotalMax>>20), "put it into an image or a volume")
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
	err = cli.FileError(err)
	if unitdir.LeadsOutside(err) {
		return suggest.Fix(fmt.Sprintf("./%s is a link that leads out of the directory of the unit file", name), "put the file itself there")
	}
	return suggest.Fix(fmt.Sprintf("./%s can't be read: %v", name, err), "it is to be bundled with the unit")
}

// withUnbundled reports the files that can't come along, in place of other problems with the
// lines that name them.
func (d Source) withUnbundled(problems []unit.Problem) []unit.Problem {
	problems = slices.DeleteFunc(problems, func(p unit.Problem) bool {
		return !p.Warning && slices.ContainsFunc(d.Unbundled, func(s unit.Problem) bool { return s.Line == p.Line })
	})
	problems = append(problems, d.Unbundled...)
	slices.SortStableFunc(problems, func(a, b unit.Problem) int { return cmp.Compare(a.Line, b.Line) })
	return problems
}

// WarnOfFiles prints the warnings that the API can't give, since it sees no local files.
func WarnOfFiles(p *cli.Program, all []Source, allowUnknown bool) {
	var warnings []string
	for _, d := range all {
		for _, w := range d.fileProblems(allowUnknown) {
			if w.Warning {
				warnings = append(warnings, w.Error())
			}
		}
	}
	p.WarnEach(warnings)
}

// Send adds the unit's text, and what comes with it, to what a request brings.
func (d Source) Send(files map[unit.Hash][]byte) {
	files[unit.HashOf(d.Text)] = d.Text
	maps.Copy(files, d.Contents)
}

// checkBundled looks at the files that one line of the unit has just added to c, as the
// programs that read them on a machine will.
func (d *Source) checkBundled(c *collection, n container.BundledFile) {
	onLine := func(what, fix string) unit.SyntaxError {
		return d.locate(unit.SyntaxError{Line: n.Line, What: what, Fix: fix})
	}
	if len(c.leftOut) > 0 {
		d.warn(onLine("left out, as files of version control or of an editor: "+strings.Join(c.leftOut, ", "), "to send one of them, name it in a line of its own"))
	}
	hash := c.files[n.Path].Hash
	switch content := c.contents[hash]; {
	case n.Use == container.Mounted:
		d.checkMounted(c, n, onLine)
	case n.Use == container.Credential:
		d.checkScript(n.Path, content)
	case hash == "" && n.Use != container.SystemdEnvironment: // the unit's own check reports that one
		d.flaws = append(d.flaws, unit.Problem{SyntaxError: onLine("./"+n.Path+" is a directory", "name a file")})
	case n.Use == container.DockerEnvironment:
		d.report(n.Path, envfile.CheckDocker(string(content)))
	case n.Use == container.SystemdEnvironment:
		d.report(n.Path, envfile.CheckSystemd(string(content)))
	case n.Use == container.SeccompProfile:
		if err := json.Unmarshal(content, &struct{}{}); err != nil {
			d.flaws = append(d.flaws, unit.Problem{SyntaxError: onLine(fmt.Sprintf("./%s is not a profile in JSON: %v", n.Path, err), "correct it, and save it as UTF-8 without a byte order mark")})
		}
	}
}

// bundledPath is the path by which the user knows a file that travels with the unit.
func (d Source) bundledPath(name string) string {
	if d.made != nil {
		return filepath.Join(filepath.Dir(d.made.composeFile), name)
	}
	for _, dir := range d.layers.Beside(d.File) {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return filepath.Join(dir, name)
		}
	}
	return filepath.Join(filepath.Dir(d.File), name)
}

// envErrorsMax is how many problems of one env file are reported at once.
const envErrorsMax = 20

// report adds the problems of an env file.
func (d *Source) report(name string, found []envfile.Error) {
	errs, warnings, ignored := 0, 0, 0
	for _, f := range found {
		e := unit.SyntaxError{File: d.bundledPath(name), Line: f.Line, What: f.What, Fix: f.Fix}
		switch {
		case f.Ignored:
			if ignored++; ignored <= envErrorsMax {
				d.ignored = append(d.ignored, e)
			}
		case f.Warning && warnings < envErrorsMax:
			warnings++
			d.warn(e)
		case !f.Warning && errs < envErrorsMax:
			errs++
			d.flaws = append(d.flaws, unit.Problem{SyntaxError: e})
		}
	}
}

// checkMounted looks at a file or a directory that the container gets as it is.
func (d *Source) checkMounted(c *collection, n container.BundledFile, onLine func(what, fix string) unit.SyntaxError) {
	var closed []string
	for _, name := range slices.Sorted(maps.Keys(c.files)) {
		if n.Path != "." && !strings.HasPrefix(name+"/", n.Path+"/") {
			continue
		}
		f := c.files[name]
		d.checkScript(name, c.contents[f.Hash])
		if !usableBy(n.User, f.Mode) {
			closed = append(closed, fmt.Sprintf("./%s (mode %04o)", name, f.Mode))
		}
	}
	if len(closed) > 0 {
		d.warn(onLine(fmt.Sprintf("bundled files belong to root, so the container's user %s can't read or run %s", n.User, phrase.SomeOf(closed)),
			"allow it with chmod o+rX, or use a secret for confidential data: Secret=NAME,target=/PATH"))
	}
}

// usableBy says whether a container's user, given as USER[:GROUP], may read and execute a file
// of root's as far as its owner may. Nothing is known of the user that an image names.
func usableBy(user string, mode fs.FileMode) bool {
	name, group, _ := strings.Cut(user, ":")
	if name == "" || name == "0" || name == "root" {
		return true
	}
	granted := mode
	if group == "0" || group == "root" {
		granted = mode >> 3
	}
	return mode>>6&0o5&^granted == 0
}

// checkScript warns of a script that won't run as it was saved.
func (d *Source) checkScript(name string, content []byte) {
	script, marked := bytes.CutPrefix(content, []byte(textfile.Mark))
	if !bytes.HasPrefix(script, []byte("#!")) && filepath.Ext(name) != ".sh" {
		return
	}
	if at := bytes.Index(script, []byte("\r\n")); at >= 0 {
		d.warn(unit.SyntaxError{File: d.bundledPath(name), Line: 1 + bytes.Count(script[:at], []byte("\n")),
			What: `the script's lines end in CR LF, and the CR becomes part of each line's last word ("no such file or directory")`, Fix: "save it with LF line ends"})
	}
	if marked {
		d.warn(unit.SyntaxError{File: d.bundledPath(name), Line: 1, What: "the script begins with a byte order mark, which hides its first line", Fix: "save it as UTF-8 without one"})
	}
}

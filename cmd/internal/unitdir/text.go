package unitdir

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"unicode"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// Origin tells how a unit's text was put together. The zero Origin is that of a text from
// one file.
type Origin struct {
	// Broken are the syntax errors that the drop-ins have as files of their own.
	Broken []unit.Problem
	// Ignored are the files in the unit's drop-in directories that are not drop-ins.
	Ignored []string
	// Differs says that an instance, read from its template's file, has drop-ins that the
	// template has not.
	Differs bool

	parts []part
}

// part is a drop-in in a unit's text.
type part struct {
	file  string
	first int // its first line in the text
}

// AddDropIn records that a drop-in begins at a line of the text, and checks its syntax: in
// the joined text, a setting without a header would fall into the previous file's section.
func (o *Origin) AddDropIn(file string, first int, content []byte) {
	o.parts = append(o.parts, part{file, first})
	o.Broken = append(o.Broken, unit.CheckDropIn(file, content)...)
}

// At returns the drop-in that a line of the text comes from, and the line's number there.
// The file is empty for a line of the unit's own file.
func (o Origin) At(line int) (file string, there int) {
	for _, p := range slices.Backward(o.parts) {
		if line >= p.first {
			return p.file, line - p.first + 1
		}
	}
	return "", line
}

// Read returns the text of a unit: its file, or its template's, followed by the drop-ins
// of all layers. The error is fs.ErrNotExist only if that file doesn't exist.
func (ls Layers) Read(file string, name unit.Name) ([]byte, Origin, error) {
	text, err := readFile(file, textfile.NewUnitReader)
	if err != nil {
		return nil, Origin{}, err
	}
	found, err := ls.findDropIns(file, name)
	if err != nil {
		return nil, Origin{}, err
	}
	return ls.join(file, name, text, found)
}

// join appends the drop-ins that were found to the text of a unit's file.
func (ls Layers) join(file string, name unit.Name, text []byte, found dropIns) ([]byte, Origin, error) {
	origin := Origin{Ignored: found.ignored}
	if len(found.files) > 0 && !container.IsQuadlet(filepath.Base(file)) {
		if _, err := unit.Parse(file, text); err != nil {
			return text, origin, nil // reported when the text is checked; no drop-in unmasks an empty file
		}
	}
	lines := LineEnds(text)
	for _, dropIn := range found.files {
		content, err := readFile(dropIn, textfile.NewReader)
		if errors.Is(err, fs.ErrNotExist) {
			err = cmp.Or(brokenLink(dropIn), errors.New(dropIn+" was removed while it was read"))
		}
		if err != nil {
			return nil, origin, err
		}
		// The last line end is counted again below: it may be a CR, which the LF completes.
		kept := bytes.TrimRight(text, "\n")
		from := len(bytes.TrimSuffix(kept, []byte("\r")))
		lines -= LineEnds(text[from:])
		text = fmt.Appendf(kept, "\n\n# %s\n", label(dropIn))
		lines += LineEnds(text[from:])
		origin.AddDropIn(dropIn, lines+1, content)
		text = append(text, content...)
		lines += LineEnds(content)
		if len(text) > unit.FileMax {
			return nil, origin, fmt.Errorf("with its drop-ins up to %s it has %d bytes; a unit file has at most %d", dropIn, len(text), unit.FileMax)
		}
	}
	if template, ok := name.Template(); ok && isTemplateFile(file) {
		common, err := ls.findDropIns(file, template)
		if err != nil {
			return nil, origin, err
		}
		origin.Differs = !slices.Equal(common.files, found.files)
	}
	return text, origin, nil
}

// label is how the comment before a drop-in names it.
func label(dropIn string) string {
	name := filepath.Join(filepath.Base(filepath.Dir(dropIn)), filepath.Base(dropIn))
	if strings.ContainsFunc(name, unicode.IsControl) {
		return strconv.Quote(name)
	}
	return name
}

// LineEnds counts the line ends in a text as systemd does: LF, CR LF, or CR.
func LineEnds(text []byte) int {
	return bytes.Count(text, []byte("\n")) + bytes.Count(text, []byte("\r")) - bytes.Count(text, []byte("\r\n"))
}

// readFile reads a regular file of at most unit.FileMax bytes. The result is not nil.
func readFile(path string, decode func(io.Reader) io.Reader) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file; give the path of a unit file", path)
	}
	if info.Size() > unit.FileMax {
		return nil, fmt.Errorf("%s has %d bytes; a unit file has at most %d", path, info.Size(), unit.FileMax)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // or package os sets and clears that flag itself
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(decode(f), unit.FileMax+1)) // it may grow, or be one of the kernel's
	if len(text) > unit.FileMax {
		return nil, fmt.Errorf("%s has more than the %d bytes that a unit file may have", path, unit.FileMax)
	}
	return text, err
}

// systemdDirectories are the directories in which systemd looks for the drop-ins of a unit,
// the most specific first. See "drop-in" in systemd.unit(5).
func systemdDirectories(name unit.Name) []string {
	return append(namedDirectories(name), name.Type()+".d")
}

// namedDirectories are the directories of a name, of its template, and of the name with its
// prefix cut after each dash.
func namedDirectories(name unit.Name) []string {
	dirs := []string{string(name) + ".d"}
	if template, ok := name.Template(); ok {
		dirs = append(dirs, namedDirectories(template)...)
	}
	dash := strings.LastIndexByte(strings.TrimSuffix(name.Prefix(), "-"), '-')
	if dash <= 0 {
		return dirs
	}
	shorter := name.Prefix()[:dash+1]
	if instance, ok := name.Instance(); ok {
		shorter += "@" + instance
	}
	for _, dir := range namedDirectories(unit.Name(shorter + "." + name.Type())) {
		if !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// quadletDirectories are the directories in which podman looks for the drop-ins of a
// Quadlet file, the most specific first.
func quadletDirectories(base string) []string {
	suffix := filepath.Ext(base)
	prefix, instance, templated := strings.Cut(strings.TrimSuffix(base, suffix), "@")
	dirs := []string{base + ".d"}
	if instance != "" {
		dirs = append(dirs, prefix+"@"+suffix+".d")
	}
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != '-' {
			continue
		}
		if templated {
			dirs = append(dirs, prefix[:i+1]+"@"+suffix+".d")
		}
		dirs = append(dirs, prefix[:i+1]+suffix+".d")
	}
	return append(dirs, suffix[1:]+".d")
}

// DropInDirectories are the names of the directories with drop-ins for a unit whose text is
// in a file called base, its own or its template's. A Quadlet file has two lists: podman
// applies its drop-ins first, and systemd then applies those of the generated service.
func DropInDirectories(base string, name unit.Name) [][]string {
	if !container.IsQuadlet(base) {
		return [][]string{systemdDirectories(name)}
	}
	if instance, ok := name.Instance(); ok && isTemplateFile(base) {
		base = instanceFile(base, instance)
	}
	return [][]string{quadletDirectories(base), systemdDirectories(name)}
}

func isTemplateFile(path string) bool { return unit.Name(filepath.Base(path)).IsTemplate() }

// dropIns is what the drop-in directories of one unit hold.
type dropIns struct {
	dirs    []string // the directories that exist
	files   []string // in the order in which they apply
	ignored []string // other files in the directories
}

// findDropIns looks beside a unit's file. Drop-ins apply in the order of their names; of
// several with the same name, the one in the most specific directory counts. Those of an
// overlay apply after all below it, whatever their names.
func (ls Layers) findDropIns(file string, name unit.Name) (dropIns, error) {
	var found dropIns
	parents := ls.Beside(file)
	for _, dirs := range DropInDirectories(filepath.Base(file), name) {
		byName := map[string]string{}
		for _, dir := range dirs {
			for _, parent := range parents {
				if err := found.readDirectory(filepath.Join(parent, dir), byName); err != nil {
					return found, err
				}
			}
		}
		for _, base := range slices.Sorted(maps.Keys(byName)) {
			if !isMasked(byName[base]) {
				found.files = append(found.files, byName[base])
			}
		}
	}
	slices.SortStableFunc(found.files, func(a, b string) int { return ls.level(a) - ls.level(b) })
	return found, nil
}

func (d *dropIns) readDirectory(dir string, byName map[string]string) error {
	if slices.Contains(d.dirs, dir) {
		return nil
	}
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil // as for nearly all; this takes one system call, and the way below two
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENAMETOOLONG) {
		return brokenLink(dir)
	}
	if errors.Is(err, syscall.ENOTDIR) {
		d.ignored = append(d.ignored, dir)
		return nil
	}
	if err != nil {
		return err
	}
	d.dirs = append(d.dirs, dir)
	for _, e := range entries {
		switch base := e.Name(); {
		case isEditorState(base), isVersionControl(base), base == ".gitkeep", base == ".gitignore":
		case !strings.HasSuffix(base, ".conf") || base[0] == '.':
			d.ignored = append(d.ignored, filepath.Join(dir, base))
		case byName[base] == "":
			byName[base] = filepath.Join(dir, base)
		}
	}
	return nil
}

// brokenLink is the error for a path that doesn't exist, if it is a link. The error is not
// fs.ErrNotExist, which callers take to be about the unit's own file.
func brokenLink(path string) error {
	if to, err := os.Readlink(path); err == nil {
		return errors.New(path + " is a link to " + to + ", which doesn't exist")
	}
	return nil
}

// isMasked says whether a file is a link to /dev/null, by which systemd's files are
// switched off.
func isMasked(path string) bool {
	to, err := filepath.EvalSymlinks(path)
	return err == nil && to == os.DevNull
}

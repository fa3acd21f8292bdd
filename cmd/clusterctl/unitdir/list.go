package unitdir

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Listing is what [List] finds.
type Listing struct {
	// Files has the unit files of each directory that was given. The path of an instance
	// without a file of its own is in its template's directory, and doesn't exist.
	Files map[string][]string
	// Skipped has the files that look like units or drop-ins and are not read, by the
	// reason, which completes "skipped, since".
	Skipped map[string][]string
	// Notes are about drop-ins that apply to fewer units than their author may expect.
	Notes []string
}

// found is a unit file.
type found struct {
	place
	file string // that has its text: path, or the template's
	name unit.Name
	text *unit.File // with its drop-ins; empty if that can't be read, which is reported later
	from *walk      // nil if the user named the file
}

// lister holds what all the paths of one command have in common.
type lister struct {
	units   []*found
	taken   map[string]bool   // paths of the drop-in directories that belong to a unit
	travels map[string]*found // real paths that travel with a unit
}

// List finds the unit files in and below the directories among paths. The other paths are unit
// files, which may have their drop-ins and other files among the directories, as when a shell
// has expanded a *. With instances, the list has the instances that Instances= asks for, if
// they have drop-ins of their own. A directory without units is an error, unless it belongs to
// a unit; the listing still tells what was skipped.
func List(paths []string, instances bool) (Listing, error) {
	l := lister{taken: map[string]bool{}, travels: map[string]*found{}}
	var walks []*walk
	for _, path := range paths {
		w, err := l.add(path, len(paths) > 1)
		if err != nil {
			return Listing{}, fmt.Errorf("%s: %w", path, err)
		}
		if w != nil {
			walks = append(walks, w)
		}
	}
	if len(walks) == 0 {
		return Listing{}, nil
	}
	l.readUnits()
	for _, w := range walks {
		l.addEnabled(w)
		if instances {
			l.addInstances(w)
		}
	}
	return l.listing(walks)
}

// add takes a path that the user gave, and returns the walk through it if it is a directory.
func (l *lister) add(path string, several bool) (*walk, error) {
	at, err := placeOf(path)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		l.units = append(l.units, &found{place: at, file: path})
		return nil, nil
	}
	w := &walk{visited: map[string]bool{}}
	if w.root, err = at.resolved(); err != nil {
		return nil, err
	}
	if several && isSpecial(filepath.Base(path)) {
		return w, w.special(at)
	}
	err = w.all()
	for _, u := range w.units {
		l.units = append(l.units, &found{place: u, file: u.path, from: w})
	}
	return w, err
}

// readUnits reads the units, and leaves out those that are among the files of another.
func (l *lister) readUnits() {
	byDepth := slices.Clone(l.units) // a unit's files are beside it or below
	slices.SortStableFunc(byDepth, func(a, b *found) int { return cmp.Compare(strings.Count(a.real, "/"), strings.Count(b.real, "/")) })
	for _, u := range byDepth {
		if l.carrier(u) == nil {
			l.read(u)
		}
	}
	l.units = slices.DeleteFunc(l.units, func(u *found) bool {
		by := l.carrier(u)
		if by != nil {
			why := "these travel with " + by.path + " as its files"
			u.from.skipped = append(u.from.skipped, skip{place{path: u.path}, why})
		}
		return by != nil
	})
}

// read notes the drop-ins of a unit, and the files that travel with it.
func (l *lister) read(u *found) {
	u.text = &unit.File{}
	var err error
	if u.name, err = UnitOf(filepath.Base(u.path)); err != nil {
		return
	}
	dropIns, _ := findDropIns(u.file, u.name) // Read has the same error
	for _, dir := range dropIns.dirs {
		l.taken[dir] = true
	}
	text, _, err := Read(u.file, u.name)
	if err != nil {
		return
	}
	f, err := unit.Parse(u.path, text)
	if err != nil {
		return
	}
	u.text = f
	for _, named := range container.Beside(u.name, f) {
		// With Volume=.:/www the whole directory travels, and its units remain units.
		if at := filepath.Join(filepath.Dir(u.real), named.Path); named.Path != "." && at != u.real {
			l.travels[at] = u
			if to, err := filepath.EvalSymlinks(at); err == nil && !within(u.real, to) && isDirectory(to) {
				l.travels[to] = u
			}
		}
	}
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// travelsWith returns the unit with which a file travels; nil if there is none.
func (l *lister) travelsWith(real string) *found {
	for ; len(real) > 1; real = filepath.Dir(real) {
		if by := l.travels[real]; by != nil {
			return by
		}
	}
	return nil
}

// carrier is travelsWith for a unit file. One that the user named is always a unit.
func (l *lister) carrier(u *found) *found {
	if u.from == nil {
		return nil
	}
	return l.travelsWith(u.real)
}

// addInstance adds an instance of a template, unless it has a file.
func (l *lister) addInstance(w *walk, template *found, instance string) {
	name := template.name.InstanceOf(instance)
	if slices.ContainsFunc(l.units, func(u *found) bool { return u.name == name }) {
		return
	}
	at := place{instanceFile(template.path, instance), instanceFile(template.real, instance)}
	u := &found{place: at, file: template.file, from: w}
	l.units = append(l.units, u)
	l.read(u)
}

// templates are the units that are templates, by their directory and name.
func (l *lister) templates() map[string]*found {
	all := map[string]*found{}
	for _, u := range l.units {
		if u.name.IsTemplate() {
			all[filepath.Join(filepath.Dir(u.path), string(u.name))] = u
		}
	}
	return all
}

// addEnabled adds the instances that systemctl enable has linked to a template. Their
// links are all that tells of them.
func (l *lister) addEnabled(w *walk) {
	templates := l.templates()
	for _, link := range w.enabling {
		name, _ := UnitOf(filepath.Base(link.path))
		of, _ := name.Template()
		if template := templates[filepath.Join(filepath.Dir(filepath.Dir(link.path)), string(of))]; template != nil && l.travelsWith(link.real) == nil {
			instance, _ := name.Instance()
			l.addInstance(w, template, instance)
		} else {
			w.skipped = append(w.skipped, skip{link, enabling})
		}
	}
}

// addInstances adds the instances that Instances= asks for and that have drop-ins of their own.
func (l *lister) addInstances(w *walk) {
	templates := l.templates()
	for _, dir := range w.dropIns {
		base := filepath.Base(dir.path)
		instance, _ := unit.Name(strings.TrimSuffix(base, ".d")).Instance()
		n, err := strconv.Atoi(instance)
		if err != nil || n < 1 || strconv.Itoa(n) != instance {
			continue
		}
		var owners []*found
		for _, t := range templates {
			names := slices.Concat(DropInDirectories(filepath.Base(t.file), t.name.InstanceOf(instance))...)
			if filepath.Dir(t.path) != filepath.Dir(filepath.Clean(dir.path)) || !slices.Contains(names, base) {
				continue
			}
			if o, _ := t.text.Options(t.name); n <= o.Instances { // errors are reported when the text is checked
				owners = append(owners, t)
			}
		}
		slices.SortFunc(owners, func(a, b *found) int { return cmp.Compare(a.path, b.path) })
		for _, t := range owners {
			l.addInstance(w, t, instance)
		}
	}
}

func (l *lister) listing(walks []*walk) (Listing, error) {
	listing := Listing{Files: map[string][]string{}, Skipped: map[string][]string{}}
	files := map[*walk][]string{}
	for _, u := range l.units {
		files[u.from] = append(files[u.from], u.path)
	}
	var err error
	for _, w := range walks {
		for _, dir := range w.dropIns {
			if l.taken[filepath.Clean(dir.path)] {
				listing.Notes = append(listing.Notes, l.outOfReach(dir)...)
			} else {
				w.lookInto(dir, orphaned, true)
			}
		}
		for _, dir := range w.unread {
			w.lookInto(dir.place, dir.why, false)
		}
		for _, s := range w.skipped {
			if l.travelsWith(s.real) == nil {
				listing.Skipped[s.why] = append(listing.Skipped[s.why], s.path)
			}
		}
		listing.Files[w.root.path] = files[w]
		belongs := l.travelsWith(w.root.real) != nil || len(walks)+len(files[nil]) > 1 && isSpecial(filepath.Base(w.root.path))
		if len(files[w]) == 0 && !belongs && err == nil {
			err = fmt.Errorf("%s: %s", w.root.path, w.whyEmpty())
		}
	}
	return listing, err
}

func (w *walk) whyEmpty() string {
	for _, s := range w.skipped {
		if s.why == NotUnitNames && isType(strings.TrimPrefix(filepath.Ext(s.path), ".")) {
			return s.path + " can't be the name of a unit; a name has only the letters a to z and A to Z, digits, and : - _ . @"
		}
	}
	return "there is no unit file in this directory; names end in .service, .container or another type of unit"
}

// outOfReach names the units that would take the drop-ins of a directory if they were beside it.
func (l *lister) outOfReach(dir place) []string {
	base, parent := filepath.Base(dir.path), filepath.Dir(filepath.Clean(dir.path))
	var others []string
	for _, u := range l.units {
		if own := filepath.Dir(u.path); own != parent && !l.taken[filepath.Join(own, base)] &&
			slices.Contains(slices.Concat(DropInDirectories(filepath.Base(u.file), u.name)...), base) {
			others = append(others, u.path)
		}
	}
	if len(others) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s applies only to the units beside it, not to %s; to share it, put a link to it beside them", dir.path, strings.Join(others, ", "))}
}

// isAlias says whether a link is a second name of a unit, as systemctl enable makes them, and
// not a second unit with the same text.
func isAlias(link string) bool {
	to, err := os.Readlink(link)
	base := filepath.Base(link)
	if err != nil || filepath.Base(to) == base || isTemplateFile(to) && !isTemplateFile(base) {
		return false
	}
	if filepath.IsAbs(to) && strings.HasSuffix(filepath.Dir(to), "/systemd/system") {
		return true
	}
	text, err := readFile(link)
	if err != nil {
		return false
	}
	f, err := unit.Parse(base, text)
	return err == nil && slices.Contains(f.Install(unit.Name(filepath.Base(to))).Alias, unit.Name(base))
}

package unitdir

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/textfile"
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
	// LeftOut are the DNS names of the units that an overlay masks.
	LeftOut []string

	dangling []string           // links that may have led to directories with units
	unread   map[unit.Name]skip // links that mask or enable a unit
}

// CheckRemoval returns an error if a unit that is not listed may not have left the directory.
func (l Listing) CheckRemoval(name unit.Name) error {
	if s, ok := l.unread[name]; ok {
		return fmt.Errorf("%s would be removed, but %s is still there, and is skipped, since %s; give the unit a file of its own, or delete that file to remove the unit", name, s.path, s.why)
	}
	if len(l.dangling) > 0 {
		return fmt.Errorf("%s would be removed, but its file may be behind a link that can't be followed: %s; repair the link, or delete it", name, strings.Join(l.dangling, ", "))
	}
	return nil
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
	names   map[unit.Name]bool // of units
	taken   map[string]bool    // paths of the drop-in directories that belong to a unit
	travels map[string]*found  // real paths that travel with a unit

	layers     Layers
	masked     map[string]bool // by an overlay; see dropCovered
	leftOut    []string        // the DNS names of those units
	bundlesAll bool            // a unit bundles its whole directory
}

// List finds the unit files in and below the directories among paths. The other paths are unit
// files, which may have their drop-ins and other files among the directories, as when a shell
// has expanded a *. With instances, the list has the instances that Instances= asks for, if
// they have drop-ins of their own. A directory without units is an error, unless it belongs to
// a unit; the listing still tells what was skipped.
//
// member, if not nil, says whether a unit was applied from these paths before. Its file is then
// read even if it is an alias or travels with another unit.
func List(paths []string, instances bool, member func(unit.Name) bool) (Listing, error) {
	return list(paths, nil, instances, member)
}

func list(paths []string, layers Layers, instances bool, member func(unit.Name) bool) (Listing, error) {
	l := lister{names: map[unit.Name]bool{}, taken: map[string]bool{}, travels: map[string]*found{}, layers: layers, masked: map[string]bool{}}
	var walks []*walk
	for _, path := range paths {
		w, err := l.add(path, len(paths) > 1 && layers == nil)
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
	l.dropCovered(walks)
	l.readUnits()
	for _, w := range walks {
		l.addMembers(w, member)
	}
	for _, u := range l.units {
		l.names[u.name] = true // again, for the members
	}
	templates := l.templates()
	owners := l.byInstanceDropIns(templates)
	for _, w := range walks {
		l.addEnabled(w, templates)
		if instances {
			l.addInstances(w, owners)
		}
	}
	return l.listing(walks)
}

// Unread returns those of the files that none of the units at paths has as a drop-in or bundles.
func Unread(files, paths []string) []string {
	if len(files) == 0 {
		return nil
	}
	l := lister{names: map[unit.Name]bool{}, taken: map[string]bool{}, travels: map[string]*found{}}
	for _, path := range paths {
		_, _ = l.add(path, true) // List reports it
	}
	l.readUnits()
	return slices.DeleteFunc(slices.Clone(files), func(file string) bool {
		at, err := placeOf(file)
		isDropIn := l.taken[filepath.Dir(file)] && filepath.Ext(file) == ".conf"
		return isDropIn || err == nil && l.travelsWith(at.real) != nil
	})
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
			why := "these are bundled with " + by.path + " as its files"
			u.from.secondary = append(u.from.secondary, skip{u.place, why})
		}
		return by != nil
	})
	for _, u := range l.units {
		l.names[u.name] = true
	}
}

// addMembers reads the secondary files of members that have no other file, and skips the rest.
func (l *lister) addMembers(w *walk, member func(unit.Name) bool) {
	for _, s := range w.secondary {
		if name, _ := UnitOf(filepath.Base(s.path)); member == nil || l.names[name] || !member(name) {
			w.skipped = append(w.skipped, skip{place{path: s.path}, s.why})
			continue
		}
		u := &found{place: s.place, file: s.path, from: w}
		l.units = append(l.units, u)
		l.read(u)
	}
}

// read notes the drop-ins of a unit, and the files that travel with it.
func (l *lister) read(u *found) {
	u.text = &unit.File{}
	var err error
	if u.name, err = UnitOf(filepath.Base(u.path)); err != nil {
		return
	}
	dropIns, err := l.layers.findDropIns(u.file, u.name)
	for _, dir := range dropIns.dirs {
		l.taken[dir] = true
	}
	if err != nil {
		return // errors are reported when the unit is read for its command
	}
	text, err := readFile(u.file, textfile.NewUnitReader)
	if err == nil {
		text, _, err = l.layers.join(u.file, u.name, text, dropIns)
	}
	if err != nil {
		return
	}
	f, err := unit.Parse(u.path, text)
	if err != nil {
		return
	}
	u.text = f
	for _, named := range container.BundledFiles(u.name, f) {
		// With Volume=.:/www the whole directory travels, and its units remain units.
		l.bundlesAll = l.bundlesAll || named.Path == "."
		for _, dir := range l.realBeside(u) {
			if at := filepath.Join(dir, named.Path); named.Path != "." && at != u.real {
				l.travels[at] = u
				if to, err := filepath.EvalSymlinks(at); err == nil && !within(u.real, to) && IsDirectory(to) {
					l.travels[to] = u
				}
			}
		}
	}
}

// realBeside are the real paths of the directories from which a unit's files come.
func (l *lister) realBeside(u *found) []string {
	dirs := []string{filepath.Dir(u.real)}
	for _, dir := range l.layers.Beside(u.path) {
		if dir == filepath.Dir(u.path) {
			continue
		}
		if at, err := placeOf(filepath.Join(dir, "file")); err == nil {
			dirs = append(dirs, filepath.Dir(at.real))
		}
	}
	return dirs
}

// IsDirectory reports whether a path leads to a directory.
func IsDirectory(path string) bool {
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
	if l.names[name] {
		return
	}
	l.names[name] = true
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
func (l *lister) addEnabled(w *walk, templates map[string]*found) {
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

// byInstanceDropIns indexes templates by the paths of the drop-in directories of their instance 1,
// which stands for all instances.
func (l *lister) byInstanceDropIns(templates map[string]*found) map[string][]*found {
	owners := map[string][]*found{}
	for _, key := range slices.Sorted(maps.Keys(templates)) {
		t := templates[key]
		for _, base := range slices.Concat(DropInDirectories(filepath.Base(t.file), t.name.InstanceOf("1"))...) {
			for _, dir := range l.layers.Beside(t.path) {
				path := filepath.Join(dir, base)
				owners[path] = append(owners[path], t)
			}
		}
	}
	return owners
}

// addInstances adds the instances that Instances= asks for and that have drop-ins of their own.
// owners is the result of byInstanceDropIns.
func (l *lister) addInstances(w *walk, owners map[string][]*found) {
	for _, dir := range w.dropIns {
		parent, base := filepath.Split(filepath.Clean(dir.path))
		instance, _ := unit.Name(strings.TrimSuffix(base, ".d")).Instance()
		n, err := strconv.Atoi(instance)
		if err != nil || n < 1 || strconv.Itoa(n) != instance {
			continue
		}
		for _, t := range owners[filepath.Join(parent, strings.Replace(base, "@"+instance+".", "@1.", 1))] {
			if o, _ := t.text.Options(t.name); n <= o.Instances { // errors are reported when the text is checked
				l.addInstance(w, t, instance)
			}
		}
	}
}

func (l *lister) listing(walks []*walk) (Listing, error) {
	listing := Listing{LeftOut: l.leftOut, Files: map[string][]string{}, Skipped: map[string][]string{}, unread: map[unit.Name]skip{}}
	outOfReach := l.outOfReach()
	files := map[*walk][]string{}
	for _, u := range l.units {
		files[u.from] = append(files[u.from], u.path)
	}
	var err error
	for _, w := range walks {
		for _, dir := range w.dropIns {
			if base, taken := filepath.Base(dir.path), l.taken[filepath.Clean(dir.path)]; !taken && l.layers.level(dir.path) > 0 && l.travelsWith(dir.real) == nil {
				err = cmp.Or(err, l.orphanError(dir))
			} else if !taken {
				w.lookInto(dir, orphaned, true)
			} else if others := outOfReach[base]; len(others) > 0 {
				listing.Notes = append(listing.Notes, fmt.Sprintf("%s applies only to the units in its directory, not to %s; to share it, put a link to it in their directory",
					dir.path, strings.Join(slices.Compact(others), ", ")))
				delete(outOfReach, base) // one note for all directories of this name
			}
		}
		for _, dir := range w.unread {
			w.lookInto(dir.place, dir.why, false)
		}
		for _, s := range w.skipped {
			switch s.why {
			case leadsNowhere:
				listing.dangling = append(listing.dangling, s.path)
			case masked, enabling:
				if name, err := UnitOf(filepath.Base(s.path)); err == nil {
					listing.unread[name] = s
				}
			}
			if l.travelsWith(s.real) == nil {
				listing.Skipped[s.why] = append(listing.Skipped[s.why], s.path)
			}
		}
		listing.Files[w.root.path] = files[w]
		belongs := l.travelsWith(w.root.real) != nil || len(walks)+len(files[nil]) > 1 && isSpecial(filepath.Base(w.root.path))
		if l.layers != nil { // its units may be in other layers
			belongs = len(w.units) > 0 || w != walks[0]
		}
		if len(files[w]) == 0 && !belongs && err == nil {
			err = fmt.Errorf("%s: %s", w.root.path, w.whyEmpty())
		}
	}
	if unused := l.unusedFiles(listing); len(unused) > 0 {
		listing.Skipped[unnamed] = unused
	}
	return listing, err
}

func (w *walk) whyEmpty() string {
	for _, s := range w.skipped {
		if s.why == tooLong {
			return s.path + " can't be the name of a unit: " + tooLong
		}
		if s.why == NotUnitNames && isType(strings.TrimPrefix(filepath.Ext(s.path), ".")) {
			return s.path + " can't be the name of a unit; a name has only the letters a to z and A to Z, digits, and : - _ . @"
		}
	}
	return "there is no unit file in this directory; names end in .service, .container or another type of unit"
}

// outOfReach maps the name of a drop-in directory to the units that would take its drop-ins,
// but have no such directory beside them.
func (l *lister) outOfReach() map[string][]string {
	units := map[string][]string{}
	if len(l.taken) == 0 {
		return units
	}
	for _, u := range l.units {
		if u.name == "" {
			continue // the error comes when it is read
		}
		for _, base := range slices.Concat(DropInDirectories(filepath.Base(u.file), u.name)...) {
			if !slices.ContainsFunc(l.layers.Beside(u.path), func(dir string) bool { return l.taken[filepath.Join(dir, base)] }) {
				units[base] = append(units[base], u.path)
			}
		}
	}
	return units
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
	text, err := readFile(link, textfile.NewUnitReader)
	if err != nil {
		return false
	}
	f, err := unit.Parse(base, text)
	return err == nil && slices.Contains(f.Install(unit.Name(filepath.Base(to))).Alias, unit.Name(base))
}

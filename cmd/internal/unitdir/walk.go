package unitdir

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// Why a file is skipped. Each completes "skipped, since".
const (
	NotUnitNames = "these are not names of units"

	hidden       = "these are hidden, or in a hidden directory"
	inDotD       = "a directory whose name ends in .d holds no units"
	misplaced    = "the names of units end in .service, .container or another type, and drop-ins are UNIT.d/NAME.conf"
	orphaned     = "these drop-ins belong to no unit next to their directory"
	unnamed      = "no unit names these files of an overlay"
	leadsNowhere = "these links are broken"
	readAlready  = "these links lead to files that were already read, or form a loop"
	masked       = "these links to /dev/null mask a unit"
	alias        = "these links are other names of a unit (Alias=)"
	enabling     = "links that enable a unit are not read (for a dependency, write Wants= or Requires=)"
)

// place is a directory entry.
type place struct {
	path string // as the user knows it
	real string // absolute, without links in the directories above it
}

func (p place) child(base string) place {
	return place{filepath.Join(p.path, base), filepath.Join(p.real, base)}
}

// resolved is the place that a link leads to.
func (p place) resolved() (place, error) {
	real, err := filepath.EvalSymlinks(p.real)
	return place{p.path, real}, err
}

// placeOf is the place of a path that the user gave.
func placeOf(path string) (place, error) {
	dir, err := os.Getwd()
	if filepath.IsAbs(path) {
		dir, err = "", nil
	}
	if err != nil {
		return place{}, err
	}
	// Not filepath.Join: it would remove a .. that follows a link.
	parent, base := filepath.Split(strings.TrimRight(path, "/"))
	real, err := filepath.EvalSymlinks(dir + "/" + parent)
	return place{path, filepath.Join(real, base)}, err
}

// within says whether a path is dir, or below it.
func within(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}

var tooLong = fmt.Sprintf("the name of a unit has at most %d bytes", unit.NameMax)

// skip is a file that is not read.
type skip struct {
	place
	why string
}

// walk goes through one directory that the user named.
type walk struct {
	root    place
	visited map[string]bool // real paths of directories

	units    []place
	links    []place // to directories that are still to be read
	unread   []skip  // directories that hold no units
	dropIns  []place // directories of drop-ins
	enabling []place // the entries of *.wants and the like
	skipped  []skip
	// secondary are aliases, and unit files that travel with another unit. See lister.addMembers.
	secondary []skip
}

// all reads the root. Links come last, so that a directory that is reached in two ways is
// known by its own name.
func (w *walk) all() error {
	if err := w.directory(w.root); err != nil {
		return err
	}
	for i := 0; i < len(w.links); i++ { // it grows
		link := w.links[i]
		to, err := link.resolved()
		switch {
		case err != nil:
			return err
		case w.visited[to.real], within(link.real, to.real), within(w.root.real, to.real):
			w.skipped = append(w.skipped, skip{link, readAlready})
		default:
			if err := w.directory(to); err != nil {
				return err
			}
		}
	}
	w.dropDoubles()
	return nil
}

func (w *walk) directory(dir place) error {
	if w.visited[dir.real] {
		return nil
	}
	w.visited[dir.real] = true
	entries, err := os.ReadDir(dir.path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := w.entry(dir.child(e.Name()), e.Type()); err != nil {
			return err
		}
	}
	return nil
}

func (w *walk) entry(at place, mode fs.FileMode) error {
	base := filepath.Base(at.path)
	if isVersionControl(base) || isEditorState(base) {
		return nil
	}
	isLink, broken := mode&fs.ModeSymlink != 0, false
	if isLink {
		info, err := os.Stat(at.path)
		if broken = err != nil; !broken {
			mode = info.Mode()
		}
	}
	why := ""
	switch {
	case mode.IsDir() && base[0] == '.':
		w.unread = append(w.unread, skip{at, hidden})
	case mode.IsDir() && isSpecial(base):
		return w.special(at)
	case mode.IsDir() && isLink:
		w.links = append(w.links, at)
	case mode.IsDir():
		return w.directory(at)
	case IsUnitFile(base) && isLink && isMasked(at.path):
		why = masked
	case IsUnitFile(base) && isLink && isAlias(at.path):
		w.secondary = append(w.secondary, skip{at, alias})
	case IsUnitFile(base):
		w.units = append(w.units, at)
	case base[0] == '.' && namedLikeUnit(base[1:]):
		why = hidden
	case base[0] == '.':
	case broken:
		why = leadsNowhere
	case namedLikeUnit(base) && len(base) > unit.NameMax:
		why = tooLong
	case namedLikeUnit(base):
		why = NotUnitNames
	case writtenLikeUnit(at.path):
		why = misplaced
	}
	if why != "" {
		w.skipped = append(w.skipped, skip{at, why})
	}
	return nil
}

// isSpecial says whether a directory's name says that it holds something else than units.
func isSpecial(base string) bool { return strings.HasSuffix(base, ".d") || isEnablingDirectory(base) }

// special takes a directory for which isSpecial holds.
func (w *walk) special(dir place) error {
	switch base := filepath.Base(dir.path); {
	case IsDropInDirectory(base):
		w.dropIns = append(w.dropIns, dir)
	case isEnablingDirectory(base):
		entries, err := os.ReadDir(dir.path)
		for _, e := range entries {
			w.enabling = append(w.enabling, dir.child(e.Name()))
		}
		return err
	default:
		w.unread = append(w.unread, skip{dir, inDotD})
	}
	return nil
}

// lookInto names the files in and below a directory that is not read, if they look like
// units or if every is set. It follows no link below the directory, and what it may not read
// is not an error.
func (w *walk) lookInto(dir place, why string, every bool) {
	dir, err := dir.resolved()
	if err != nil || w.visited[dir.real] {
		return
	}
	w.visited[dir.real] = true
	entries, _ := os.ReadDir(dir.path)
	for _, e := range entries {
		at := dir.child(e.Name())
		switch {
		case isVersionControl(e.Name()), isEditorState(e.Name()):
		case e.IsDir():
			w.lookInto(at, why, every)
		case every && e.Name()[0] != '.', namedLikeUnit(e.Name()):
			w.skipped = append(w.skipped, skip{at, why})
		case strings.HasSuffix(strings.ToLower(e.Name()), ".conf") && writtenLikeUnit(at.path):
			if why == hidden {
				w.skipped = append(w.skipped, skip{at, hidden})
			} else {
				w.skipped = append(w.skipped, skip{at, misplaced})
			}
		}
	}
}

// dropDoubles leaves out links to a unit file that is read under the same name anyway.
func (w *walk) dropDoubles() {
	type identity struct{ base, real string }
	chosen := map[identity]place{}
	identities := map[place]identity{}
	for _, u := range w.units {
		to, err := u.resolved()
		if err != nil {
			to = u // the error comes when it is read
		}
		id := identity{filepath.Base(u.path), to.real}
		if _, taken := chosen[id]; !taken || u == to {
			chosen[id] = u
		}
		identities[u] = id
	}
	w.units = slices.DeleteFunc(w.units, func(u place) bool {
		double := chosen[identities[u]] != u
		if double {
			w.skipped = append(w.skipped, skip{u, readAlready})
		}
		return double
	})
}

package paths

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Kind is what a path becomes.
type Kind string

// The kinds, as the plan calls them.
const (
	Volume Kind = "volume"
	Files  Kind = "files"
	Secret Kind = "secret"
)

// Use is a mount of a path.
type Use struct {
	Target   string
	ReadOnly bool
	Writable bool // the file says so explicitly
}

// Project is what a decision depends on. Its paths are clean, and relative to Dir.
type Project struct {
	Name, Dir string
	Uses      map[string][]Use
	Forced    map[string]Kind
	Volumes   []string // that the cluster has
	Withheld  []string // absolute paths of files that travel only as secrets
	Sources   []string // absolute paths of the compose files

	Neighbours []Neighbour
	// Obstacle says why a path's services can't have a neighbour's volume, or a new one if the name is empty.
	Obstacle func(name, volume string) string
}

// Path is the decision about one path.
type Path struct {
	Kind Kind
	Why  string
	Err  error

	Missing, IsFile bool
	// Volume has the path, at Sub.
	Volume, Sub string
	// Files are below the path, which is "." among them. A secret has one.
	Files []compose.File
	// LeftOut are the files below it that don't travel, and Keys those that do and have a private key.
	LeftOut, Keys []string

	// IsData says that x-cluster or its name calls it data, so nobody expects local edits to be deployed.
	IsData bool
	// Sent is what was the seed of a volume that exists.
	Sent *compose.Seed
	// Unshared are volumes of other projects that may have the same path.
	Unshared []string

	root  string // the path that Volume belongs to
	blank bool   // nothing is there, and its mounts are read-only
}

// Decide returns the decision for each path, and the first content of the volumes.
func Decide(p Project) (decided map[string]*Path, seeds []compose.Seed) {
	decided = map[string]*Path{}
	names := slices.Sorted(maps.Keys(p.Uses))
	slices.SortStableFunc(names, func(a, b string) int { return len(p.abs(a)) - len(p.abs(b)) })
	for _, name := range slices.Backward(names) { // a directory's files don't include the volumes in it
		decided[name] = p.kindOf(name, decided)
	}
	for _, name := range names {
		d := decided[name]
		d.root = p.rootOf(name, decided)
		isOthers := d.Kind == Files && p.Forced[name] == "" && ProjectOf(p.volumeOf(d.root, false)) != p.Name
		if (d.blank || isOthers) && d.root != name {
			d.Kind, d.Why = Volume, "it is inside a volume"
		}
		if d.Kind != Volume {
			continue
		}
		d.Volume = p.volumeOf(d.root, false)
		if d.Sub, _ = Below(d.root, name); d.root == name && d.IsFile {
			d.Volume, d.Sub = p.volumeOf(name, true), path.Base(name)
		}
	}
	for _, name := range names {
		d := decided[name]
		d.Unshared = p.unshared(name, d)
		switch hasOwnVolume := d.Kind == Volume && d.root == name; {
		case !hasOwnVolume || d.Missing || d.Err != nil:
		case p.hasVolume(name, d.IsFile):
			d.Sent = p.sent(name, decided)
		default:
			seeds = append(seeds, p.seed(name, decided))
		}
	}
	return decided, seeds
}

func (p Project) abs(name string) string { return filepath.Join(p.Dir, name) }

// volumeOf returns the volume of a path: its own if that exists, or else a neighbour's.
func (p Project) volumeOf(name string, isFile bool) string {
	own, shared := volumeName(p.Name, name, isFile), p.sharedVolume(name, isFile)
	if shared == "" || slices.Contains(p.Volumes, own) {
		return own
	}
	for used := range p.Uses {
		if _, inside := Below(name, used); (inside || used == name) && p.Obstacle(used, shared) != "" {
			return own
		}
	}
	for at := name; at != "." && path.Base(at) != ".."; {
		if at = path.Dir(at); slices.Contains(p.Volumes, volumeName(p.Name, at, false)) {
			return own // its data is in that volume
		}
	}
	return shared
}

// volumeName names the volume of a path. The name tells a file from a directory, since the next
// apply may come from a computer that has neither.
func volumeName(project, name string, isFile bool) string {
	if isFile {
		return project + "_file." + Slug(name)
	}
	return project + "_path." + Slug(name)
}

func (p Project) hasVolume(name string, isFile bool) bool {
	return slices.Contains(p.Volumes, p.volumeOf(name, isFile))
}

func (p Project) kindOf(name string, inner map[string]*Path) *Path {
	info, err := os.Stat(p.abs(name))
	d := &Path{Kind: Volume, Missing: errors.Is(err, fs.ErrNotExist), IsFile: err == nil && !info.IsDir()}
	written := slices.DeleteFunc(slices.Clone(p.Uses[name]), func(u Use) bool { return u.ReadOnly })
	forced := p.Forced[name]
	d.IsData = forced == Volume || isData(name) ||
		slices.ContainsFunc(written, func(u Use) bool { return isCalledData(name, u.Target) })
	d.IsFile = d.IsFile || d.Missing && p.hasVolume(name, true)
	kept := forced == "" && p.hasVolume(name, d.IsFile)
	switch {
	case d.Missing && forced == Files:
		d.Err = suggest.Fix("it is in Files of x-cluster, but does not exist", "create it")
	case err != nil && !d.Missing:
		d.Err = unreadable(err)
	case d.IsFile && !d.Missing && !info.Mode().IsRegular():
		d.Err = suggest.Fix("it is neither a file nor a directory, so it can't travel", "write its absolute path on the machine")
	case withholds(p.abs(name), p.Withheld) && (forced != Volume || isAmong(p.abs(name), p.Withheld)):
		d.Kind, d.Why = Secret, "it has variables or a secret"
		d.Err = p.collect(d, name, inner)
	case forced == Volume:
		d.Why = "x-cluster says so"
	case kept && ProjectOf(p.volumeOf(name, d.IsFile)) != p.Name:
		d.Why = "the project " + ProjectOf(p.volumeOf(name, d.IsFile)) + " has the same path"
	case kept && len(written) > 0:
		d.Why = "the cluster has its volume"
	case d.Missing && len(written) > 0:
		d.Why = "it does not exist here, and is writable"
	case d.Missing:
		d.Kind, d.Why, d.blank, d.Files = Files, "it is read-only", true, []compose.File{{Path: ".", Mode: fs.ModeDir | 0o755}}
	case forced == "" && !d.IsFile && slices.ContainsFunc(written, func(u Use) bool { return !isConfiguration(name, u.Target) }):
		d.Why = "it is a writable directory"
	default:
		d.Err = p.collect(d, name, inner)
		d.byContent(name, forced == Files, len(written) > 0)
		if forced == "" && d.Kind == Files && len(written) > 0 {
			p.makeWritable(d, name, written)
		}
	}
	if d.Kind == Secret && d.Err == nil && len(d.Files[0].Content) == 0 {
		d.Kind, d.Why = Files, "it is empty"
	}
	if kept && d.blank { // its writer may be in another profile
		d.Kind, d.Why, d.blank = Volume, "the cluster has its volume", false
	} else if kept && d.Kind == Files {
		d.Why += " (its volume " + p.volumeOf(name, d.IsFile) + " is kept, but not mounted)"
	}
	return d
}

// makeWritable overrules the guess that a writable path is configuration, where the file shows otherwise.
func (p Project) makeWritable(d *Path, name string, written []Use) {
	why := ""
	isOwn := func(f compose.File) bool { return hasContent(f) && !isAmong(p.abs(f.Path), p.Sources) }
	switch {
	case slices.ContainsFunc(written, func(u Use) bool { return u.Writable }):
		why = "it is mounted with rw"
	case name == "." && !slices.ContainsFunc(d.Files, isOwn):
		why = "it is writable, and has only the compose file"
	default:
		return
	}
	if obstacle := p.Obstacle(name, ""); obstacle != "" {
		d.Why = obstacle + ", although " + why
		return
	}
	d.Kind, d.Why, d.LeftOut = Volume, why, nil
}

// byContent decides about a path whose files have been read.
func (d *Path) byContent(name string, forced, written bool) {
	empty := !slices.ContainsFunc(d.Files, hasContent)
	data := slices.IndexFunc(d.Files, func(f compose.File) bool { return !f.Mode.IsDir() && isData(path.Join(name, f.Path)) })
	switch {
	case forced:
		d.Kind, d.Why = Files, "x-cluster says so"
	case errors.Is(d.Err, errTooLarge):
		d.Why, d.Err = "it is too large to travel as files", nil
	case written && d.Err != nil: // as the data of a container that ran here; sending it reports the error again
		d.Why, d.Err = "it is writable, and not all of it can travel as files", nil
	case written && data >= 0:
		d.Why = "it is writable, and " + path.Base(path.Join(name, d.Files[data].Path)) + " looks like data"
	case written && empty:
		d.Why = "it is writable, and empty"
	case d.IsFile && len(d.Keys) > 0:
		d.Kind, d.Why = Secret, "it has a private key"
	case written:
		d.Kind, d.Why = Files, "it looks like configuration"
	default:
		d.Kind, d.Why, d.blank = Files, "it is read-only", empty
	}
}

// rootOf returns the path whose volume has a path. Data stays in the volume that it is in, whichever
// mounts around it come and go.
func (p Project) rootOf(name string, decided map[string]*Path) string {
	root := name
	for at := name; ; at = path.Dir(at) {
		d := decided[at]
		if at != name && p.hasVolume(at, false) || at == name && d.Kind == Volume && p.hasVolume(at, d.IsFile) {
			return at
		}
		if d != nil && d.Kind == Volume {
			root = at
		}
		if at == "." || path.Base(at) == ".." {
			return root
		}
	}
}

func (p Project) seed(name string, decided map[string]*Path) compose.Seed {
	seed := compose.Seed{Volume: decided[name].Volume, Dir: p.abs(name), Shown: Shown(name)}
	if decided[name].IsFile {
		seed.Dir, seed.Only = filepath.Dir(seed.Dir), path.Base(name)
		return seed
	}
	for _, file := range p.Withheld {
		// Both the directory and the file may be links.
		for _, file := range []string{filepath.Join(resolved(filepath.Dir(file)), filepath.Base(file)), resolved(file)} {
			rest, inside := Below(resolved(seed.Dir), file)
			if _, err := os.Lstat(file); inside && err == nil && !slices.Contains(seed.Except, rest) {
				seed.Except = append(seed.Except, rest)
				decided[name].LeftOut = append(decided[name].LeftOut, Shown(path.Join(name, rest)))
			}
		}
	}
	for _, inner := range Apart(name, decided) {
		rest, _ := Below(name, inner)
		seed.Except = append(seed.Except, rest)
	}
	slices.Sort(seed.Except)
	seed.Except = slices.Compact(seed.Except)
	return seed
}

// sent is seed without the files whose changes arrive in another way.
func (p Project) sent(name string, decided map[string]*Path) *compose.Seed {
	seed := p.seed(name, decided)
	decided[name].LeftOut = nil // nothing travels now
	others := slices.Clone(p.Sources)
	for other, d := range decided {
		if d.Kind != Volume {
			others = append(others, p.abs(other))
		}
	}
	for _, other := range others {
		if rest, inside := Below(p.abs(name), other); inside {
			seed.Except = append(seed.Except, rest)
		}
	}
	slices.Sort(seed.Except)
	return &seed
}

// resolved is a path without symbolic links, if it exists.
func resolved(file string) string {
	target, _ := filepath.EvalSymlinks(file)
	return cmp.Or(target, file)
}

// Apart returns the paths inside a path that are in other volumes. A mount of it needs theirs, too.
func Apart(name string, decided map[string]*Path) (inner []string) {
	for _, other := range slices.Sorted(maps.Keys(decided)) {
		if _, inside := Below(name, other); inside && decided[other].Kind == Volume && decided[other].Volume != decided[name].Volume {
			inner = append(inner, other)
		}
	}
	return inner
}

// Below returns the rest of a path that is inside a directory.
func Below(dir, name string) (rest string, inside bool) {
	rest, err := filepath.Rel(dir, name)
	if err != nil || rest == "." || rest == ".." || strings.HasPrefix(rest, "../") {
		return "", false
	}
	return rest, true
}

// Shown is a path as a compose file has it.
func Shown(name string) string {
	if name == "." || name == ".." || strings.HasPrefix(name, "../") {
		return name
	}
	return "./" + name
}

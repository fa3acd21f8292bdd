package container

import (
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/run"
)

// The files next to a unit file are submitted with it as a bundle, see package bundle, and
// get a directory of their own on a machine.

// BundledFile is a file next to a unit file that the unit names.
type BundledFile struct {
	Path     string // from the directory of the unit file
	Line     int
	Optional bool // it need not be there
	Use      Use
	// User is whom the container runs as, if the file says so; for [Mounted] only.
	User string
}

// Use says who reads a file on the machine.
type Use int

// The uses of a file.
const (
	Credential         Use = iota // systemd hands it to the unit
	Mounted                       // the container's own user reads it
	DockerEnvironment             // nsrun reads variables from it
	SystemdEnvironment            // systemd does
	SeccompProfile                // nsrun reads it as JSON
	Executed                      // systemd runs it
	WorkingDirectory              // the service runs in it
)

// IsProgram says whether files of this use travel as images, and not in the registry.
func (u Use) IsProgram() bool { return u == Executed || u == WorkingDirectory }

// useOf is the use of the files that a key of a Quadlet file names.
func useOf(key string) Use {
	switch key {
	case "EnvironmentFile":
		return DockerEnvironment
	case "SeccompProfile":
		return SeccompProfile
	}
	return Mounted
}

// BundledFiles returns the files next to a unit file that it names. The client that submits the file
// reads them.
func BundledFiles(name unit.Name, f *unit.File) []BundledFile {
	if !Has(f) {
		return place(name, f).named
	}
	r := newRenderer(name, f)
	if len(r.errs) > 0 {
		return nil
	}
	r.keys()
	user := ""
	for _, f := range r.flags {
		if given, ok := strings.CutPrefix(f.text, "--user="); ok {
			user = given
		}
	}
	for i := range r.bundled {
		if r.bundled[i].Use == Mounted {
			r.bundled[i].User = user
		}
	}
	return r.bundled
}

// expandPath replaces the specifiers in the path of a file beside the unit file. Only those
// that follow from the unit's name are known when the file is sent; for any other, it returns
// what is wrong and the fix.
func expandPath(name unit.Name, file string) (expanded, what, fix string) {
	expanded, err := name.Expand(file)
	if err != nil {
		return "", "is next to the unit file, and " + err.Error(), "name the file, or write the absolute path on the machine"
	}
	if name.IsTemplate() {
		if other, _ := name.InstanceOf("other").Expand(file); other != expanded {
			return "", "is next to the unit file and depends on the instance, but all instances get the template's files", "name each instance's file in a drop-in of that instance, or write the absolute path on the machine"
		}
	}
	return expanded, "", ""
}

// onMachine is where a machine has what a value names: a path that doesn't begin with
// a slash is relative to the directory of the unit's file.
func (r *renderer) onMachine(v unit.Value, key, file string) (string, bool) {
	// Without a dot in front, a specifier or a variable may still make it an absolute path, the
	// name of a volume, or a path that the machine has.
	open := variable(file) && file[0] != '.'
	if strings.HasPrefix(file, "/") || open && (useOf(key) == Mounted || variable(file[:1])) {
		return file, true
	}
	expanded, what, fix := expandPath(r.unit, file)
	clean := path.Clean(expanded)
	switch {
	case what != "":
	case strings.Contains(file, "$"):
		what, fix = "is next to the unit file, and the value of its $ variable is only known on a machine", "name the file, or write the absolute path on the machine"
	case file == "" || !fs.ValidPath(clean):
		what, fix = "is not in the directory of the unit file", "put it there, or write the absolute path on the machine"
	default:
		r.bundled = append(r.bundled, BundledFile{Path: clean, Line: v.Line, Optional: open, Use: useOf(key)})
		if _, files := bundle.Cut(r.f.Bytes()); slices.ContainsFunc(files, func(f bundle.File) bool { return f.Path == clean }) {
			return literal(path.Join(bundle.DirOf(r.f.Hash()), clean)), true
		}
		what, fix = "was not bundled with the unit file", "submit it with clusterctl from a directory that has both, or write the absolute path on the machine"
	}
	if open {
		r.note(v.Line, key+"="+clip(file)+" is read on the machine, from the service's working directory", "put the file next to the unit file and begin its path with ./, or write the absolute path on the machine")
		return file, true
	}
	r.fail(v.Line, key+"="+clip(file)+" "+what, fix)
	return "", false
}

// bound is the source of a volume on the machine, and whether that came along: then
// the container may only read it, since it is gone with this text of the unit.
func (r *renderer) bound(v unit.Value, key string, volume run.Volume) (source string, came, ok bool) {
	source, ok = r.onMachine(v, key, volume.Source)
	if came = ok && source != volume.Source; came && !volume.ReadOnly {
		r.note(v.Line, key+"="+clip(volume.Source)+" can only be read in the container, as it is bundled with the unit", "add the option ro; data that a program writes belongs in a volume: Volume=NAME:"+volume.Target)
	}
	return source, came, ok
}

// bundledVolume is the value of a Volume= with the place on the machine of what it
// binds.
func (r *renderer) bundledVolume(v unit.Value, key, text string, volume run.Volume) (string, bool) {
	source, came, ok := r.bound(v, key, volume)
	if !came {
		return text, ok
	}
	part := append(strings.Split(text, ":"), "")
	return source + ":" + part[1] + ":" + readOnly(part[2]), true
}

// bundledMount is a word of Mount= likewise.
func (r *renderer) bundledMount(v unit.Value, key, word string) (string, bool) {
	options := strings.Split(word, ",")
	volume := run.Volume{Target: "/DIR"}
	at := -1
	bind := false
	for i, option := range options {
		name, value, given := strings.Cut(option, "=")
		on, _ := run.ParseBool(value)
		switch name {
		case "type":
			bind = value == "bind"
		case "source", "src":
			at, volume.Source = i, value
		case "readonly", "ro":
			volume.ReadOnly = on || !given
		}
	}
	if !bind || volume.Source == "" {
		return word, true
	}
	source, came, ok := r.bound(v, key, volume)
	if !came {
		return word, ok
	}
	options[at] = "source=" + source
	return readOnly(strings.Join(options, ",")), true
}

// readOnly is a list of options with ro in the place of all options about writing.
func readOnly(options string) string {
	kept := []string{}
	for option := range strings.SplitSeq(options, ",") {
		switch name, _, _ := strings.Cut(option, "="); name {
		case "", "ro", "readonly", "rw", "U", "chown":
		default:
			kept = append(kept, option)
		}
	}
	return strings.Join(append(kept, "ro"), ",")
}

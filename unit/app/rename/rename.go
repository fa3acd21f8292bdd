package rename

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// File is a unit of the directory. Its text has no syntax error, and includes its drop-ins and
// the list of its bundled files.
type File struct {
	Name unit.Name
	Text []byte
	// Contents are those of its bundled files. They are read, and never changed.
	Contents map[unit.Hash][]byte
}

// Problem is a line that can't be renamed. Its File is empty.
type Problem struct {
	Index int // of the file
	unit.SyntaxError
}

// As returns the files as the units of a set, whose name has passed [scope.Check]. With problems
// the files must not be used.
func As(set string, files []File) ([]File, []Problem) {
	d := &directory{set: set, units: map[unit.Name]bool{}, hosts: map[string]bool{}, made: map[object]bool{}, managed: map[string]string{}}
	d.external = map[string]bool{}
	for _, f := range files {
		d.units[family(f.Name)] = true
	}
	// The first pass learns what the directory defines.
	for _, f := range files {
		d.rename(f)
	}
	var problems []Problem
	renamed := make([]File, len(files))
	for i, f := range files {
		var found []unit.SyntaxError
		renamed[i], found = d.rename(f)
		for _, e := range found {
			problems = append(problems, Problem{i, e})
		}
	}
	return renamed, problems
}

// directory is what the files define, by the names without the prefix.
type directory struct {
	set      string
	units    map[unit.Name]bool // see family
	hosts    map[string]bool    // DNS names
	made     map[object]bool
	external map[string]bool   // the volumes of ExternalVolume=, in any file
	managed  map[string]string // directories of StateDirectory= and its kin: the old path, and the new
}

// renamer renames one file.
type renamer struct {
	*directory
	name              unit.Name // without the prefix
	file              *unit.File
	container.Setting // the one being renamed

	runsContainer bool
	secrets       map[string]bool // that its containers get
	ownExternal   []string        // the volumes of its own ExternalVolume=
	ownsPaths     []string        // of managed, the old paths that this unit makes
	fullNames     []unit.SyntaxError
	problems      []unit.SyntaxError
}

func (d *directory) rename(f File) (File, []unit.SyntaxError) {
	own, bundled := bundle.Cut(f.Text)
	parsed, err := unit.Parse(string(f.Name), own)
	if err != nil {
		return f, []unit.SyntaxError{{Line: 1, What: "the file has syntax errors", Fix: "see clusterctl verify"}}
	}
	r := &renamer{directory: d, name: f.Name, file: parsed, runsContainer: container.Has(parsed), secrets: map[string]bool{}}
	container.Rewrite(own, r.setting) // a line may depend on those below it
	r.problems, r.fullNames, r.ownsPaths = nil, nil, nil
	f.Name = r.unitName()
	text := container.Rewrite(own, r.setting)
	r.checkBundled(bundled, f.Contents)
	r.checkResolvers(own, bundled, f.Contents)
	if r.runsContainer {
		r.problems = append(r.problems, r.fullNames...)
	}
	f.Text = bundle.Append(append(text, r.trailer()...), bundled)
	return f, r.problems
}

// trailer is what is added below the user's text. Its empty line ends a line that was continued.
func (r *renamer) trailer() string {
	text := "\n\n# Added by clusterctl apply --as.\n"
	if len(r.ownsPaths) > 0 && !r.runsContainer && r.name.Type() == "service" {
		// A program that has the old path built in must fail, and not share another copy's data.
		text += "[Service]\nInaccessiblePaths=-" + strings.Join(r.ownsPaths, " -") + "\n"
	}
	return text + "[X-Cluster]\n" + scope.KeyName + "=" + r.set + "\n"
}

func (r *renamer) fail(what, fix string) {
	e := unit.SyntaxError{Line: r.Line, What: r.Key + "=: " + what, Fix: fix}
	if !slices.Contains(r.problems, e) {
		r.problems = append(r.problems, e)
	}
}

// unitName is the unit's new name. Problems with it are reported for the file's first line.
func (r *renamer) unitName() unit.Name {
	fail := func(what, fix string) {
		r.problems = append(r.problems, unit.SyntaxError{Line: 1, What: what, Fix: fix})
	}
	name := unit.Name(scope.Name(r.set, string(r.name)))
	short, resolves := r.name.Called()
	if resolves {
		r.hosts[short] = true
	}
	r.defineDefault()
	_, still := name.Called()
	switch _, err := unit.ParseName(string(name)); {
	case slices.Contains([]string{"mount", "automount", "swap"}, r.name.Type()):
		fail(fmt.Sprintf("%s is named after its path, so --as can't rename it", r.name), "apply it as an application of its own, without --as")
	case len(name) > unit.NameMax:
		fail(tooLong("the unit's name", string(name), unit.NameMax), shorter)
	case err != nil:
		fail(err.Error(), "rename the file")
	case resolves && !still:
		fail(tooLong("the unit's DNS name", name.Prefix(), labelMax), shorter)
	}
	return name
}

// The limits of names, in bytes.
const (
	labelMax  = 63
	objectMax = 200 // of a container, volume, network or secret
)

const shorter = "shorten that name, or the name after --as"

func tooLong(what, name string, most int) string {
	return fmt.Sprintf("with its prefix %s is %s, which has %d bytes; it may have %d", what, name, len(name), most)
}

// setting returns the new value of a setting.
func (r *renamer) setting(s container.Setting) string {
	r.Setting = s
	switch {
	case s.Value == "":
		return ""
	case s.Section == "X-Cluster", s.Section == "X-Fleet":
		return r.clusterSetting()
	case s.Section == "Quadlet", strings.HasPrefix(s.Section, "X-"):
		return s.Value
	case slices.ContainsFunc(unit.Quadlets[:], func(q unit.Quadlet) bool { return q.Section == s.Section }):
		return r.quadletSetting()
	}
	return r.systemdSetting()
}

var field = lazy.Regexp(`[^\s"']+`)

// eachField changes the words of a list of names, in which quotes hold nothing together.
func eachField(value string, change func(string) string) string {
	return field().ReplaceAllStringFunc(value, change)
}

// fixed replaces the specifiers that the prefix would change by what they meant before.
func (r *renamer) fixed(text string) string { return r.name.FixPrefix(text) }

// beside keeps the meaning of a path that is relative to the unit file, such as ./%N.env.
func (r *renamer) beside(path string) string {
	if strings.HasPrefix(path, "/") || strings.HasPrefix(path, "%") {
		return r.paths(path)
	}
	return r.fixed(path)
}

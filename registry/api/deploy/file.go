package deploy

import (
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// InstancesMax is how many instances one request may ask for.
const InstancesMax = 100_000

// File is a unit and the text that it should have.
type File struct {
	Name unit.Name
	*Text
	follows bool // an instance that no file asks for, but that has its template's text
}

// Text is a unit file. A template and its instances share one, so that it is parsed once.
type Text struct {
	Path   string // for messages
	Bytes  []byte
	Hash   unit.Hash
	parsed *unit.File // empty if the text has an error
}

// NewFile parses a unit file. Errors in it are left to the caller's check.
func NewFile(name unit.Name, path string, text []byte) File {
	parsed, err := unit.Parse(string(name), text)
	if err != nil {
		parsed = &unit.File{}
	}
	return File{Name: name, Text: &Text{path, text, unit.HashOf(text), parsed}}
}

func (f File) options() unit.Options {
	o, _ := f.parsed.Options(f.Name)
	return o
}

// staysUp reports whether the unit never exits normally by itself.
func (f File) staysUp() bool {
	restart, _ := f.parsed.Last("Service", "Restart")
	return restart.Text == "always" || restart.Text == "unless-stopped"
}

// WithInstances adds the instances that the templates among the files ask for.
func WithInstances(files []File) ([]File, error) {
	counts, total := make([]int, len(files)), 0
	for i, f := range files {
		if f.Name.IsTemplate() {
			counts[i] = f.options().Instances
			total += counts[i]
		}
	}
	if total > InstancesMax {
		return nil, api.BadRequest("apply: the templates have %d instances together, and one apply takes at most %d; split them into several sets", total, InstancesMax)
	}
	own := namesOf(files)
	all := slices.Grow(slices.Clone(files), total)
	for i, f := range files {
		for n := range counts[i] {
			if name := f.Name.InstanceOf(strconv.Itoa(n + 1)); !own[name] {
				all = append(all, File{Name: name, Text: f.Text})
			}
		}
	}
	return all, nil
}

func namesOf(files []File) map[unit.Name]bool {
	names := make(map[unit.Name]bool, len(files))
	for _, f := range files {
		names[f.Name] = true
	}
	return names
}

// StartedByOthers returns the units that another one among the files starts: a timer, socket
// or path, or a unit that names it as a handler. A handler with WantedBy= is started, too.
func StartedByOthers(files []File) map[unit.Name]bool {
	started, handlers := map[unit.Name]bool{}, map[unit.Name]bool{}
	for _, f := range files {
		if service, ok := f.parsed.Activated(f.Name); ok {
			started[service] = true
		}
		for _, handler := range f.parsed.Handlers(f.Name) {
			handlers[handler.Unit] = true
		}
	}
	for _, f := range files {
		if handlers[f.Name] {
			if install := f.parsed.Install(f.Name); len(install.WantedBy)+len(install.RequiredBy) == 0 {
				started[f.Name] = true
			}
		}
	}
	return started
}

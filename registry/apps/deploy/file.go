package deploy

import (
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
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
	Path string // for messages
	// Locate returns FILE:LINE for a line of a text that has drop-ins; nil: all lines are in Path.
	Locate func(line int) string
	Bytes  []byte
	Hash   unit.Hash
	parsed *unit.File // empty if the text has an error
	runs   *unit.File // see Runs; nil until it is asked for
}

// NewFile parses a unit file. Errors in it are left to the caller's check.
func NewFile(name unit.Name, path string, text []byte) File {
	parsed, err := unit.Parse(string(name), text)
	if err != nil {
		parsed = &unit.File{}
	}
	return File{Name: name, Text: &Text{Path: path, Bytes: text, Hash: unit.HashOf(text), parsed: parsed}}
}

// Runs returns the text as systemd gets it: a Quadlet file is rendered, once for all instances.
func (f File) Runs() *unit.File {
	if f.runs != nil {
		return f.runs
	}
	if f.runs = f.parsed; container.Has(f.parsed) {
		if l, err := container.Load(f.Name, f.Bytes); err == nil {
			f.runs = l.File
		}
	}
	return f.runs
}

func (f File) options() unit.Options {
	o, _ := f.parsed.Options(f.Name)
	return o
}

// staysUp reports whether the unit is meant to run for good, so that it has been stopped if it is inactive.
// A sidekick runs as long as the unit that it belongs to.
func (f File) staysUp() bool {
	restart, _ := f.parsed.Last("Service", "Restart")
	restarts := restart.Text == "always" || restart.Text == "unless-stopped"
	isSidekick := slices.ContainsFunc(f.parsed.Dependencies(f.Name), func(d unit.Dependency) bool {
		return d.Kind == "BindsTo" || d.Kind == "PartOf"
	})
	listens := f.Name.Type() == "socket" || f.Name.Type() == "path"
	return restarts || listens || isSidekick && !f.parsed.IsJob()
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
		return nil, api.BadRequest("apply: the templates have %d instances together, and one apply takes at most %d; split them into several applications", total, InstancesMax)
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

package engine

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// demands is what a unit's file asks of machines.
type demands struct {
	options unit.Options
	needs   unit.Resources
	ports   []unit.Port
	// requires are the units that it requires on its machine.
	requires  []unit.Name
	volumes   []string // and directories, whose data it needs
	devices   []string
	unbounded unit.Unbounded
}

// applyTo adds to what placement knows of a unit what its file asks.
func (a demands) applyTo(to *placement.Unit) {
	to.Options, to.Needs, to.Ports, to.Requires, to.Volumes = a.options, a.needs, a.ports, a.requires, a.volumes
	to.Devices, to.Unbounded = a.devices, a.unbounded
}

// demandsIn is what placement has of a unit's file.
func demandsIn(u placement.Unit) demands {
	return demands{u.Options, u.Needs, u.Ports, u.Requires, u.Volumes, u.Devices, u.Unbounded}
}

// demandsOf reads what a unit's file asks. If before, which placement already has,
// is from the same file, the file is not read again.
func (fs *files) demandsOf(u *unitEntry, h unit.Hash, before placement.Unit) (demands, error) {
	if h != "" && sources(before.Source).current() == h {
		return demandsIn(before), nil
	}
	f := fs.byHash[h]
	if f == nil || f.modified == 0 {
		return demands{}, fs.missing(h, u.name)
	}
	if f.same != nil && u.name.HasTemplate(f.sameOf) {
		return *f.same, nil
	}
	if fs.parsed.hash != h {
		src, there := fs.records.Get(registry.FileKey(h))
		if !there { // it was just deleted, and that event has not arrived yet
			return demands{}, fs.missing(h, u.name)
		}
		fs.parsed = parse(u.name, src.Value)
		fs.parsed.hash = h
	}
	a, err := fs.parsed.demands(u.name)
	if err != nil {
		setInner(fs.lacking, h, u.name, true) // a damaged file may be repaired
	} else if template, instance := u.name.Template(); instance && !fs.parsed.specific {
		f.same, f.sameOf = new(a), template
	}
	return a, err
}

// missing has a unit decided again once its file is written, and returns why it waits.
func (fs *files) missing(h unit.Hash, name unit.Name) error {
	setInner(fs.lacking, h, name, true)
	return fmt.Errorf("its file %s is not in the registry; submit it again", h.Short())
}

// parsed is a unit file that was parsed.
type parsed struct {
	hash     unit.Hash
	file     *unit.File
	runs     *unit.File // what systemd gets of it: its limits and ports count
	specific bool       // it has specifiers, so it may ask for something different for each instance
	err      error
}

// parse parses a file, and renders it if need be. One that can't be rendered
// asks for what it says itself: the machines will report what is wrong with it.
func parse(name unit.Name, src []byte) parsed {
	var p parsed
	p.file, p.err = unit.Parse(string(name), src)
	p.runs = p.file
	if loaded, err := container.Load(name, src); err == nil {
		p.runs = loaded.File
	}
	p.specific = bytes.ContainsRune(src, '%') || p.err == nil && namesInstance(p.runs, name)
	return p
}

// namesInstance reports whether a template's file names a unit or volume that
// depends on the instance, and so belongs to one unit only.
func namesInstance(f *unit.File, name unit.Name) bool {
	template, ok := name.Template()
	if !ok {
		return false
	}
	instance, _ := name.Instance()
	return !slices.Equal(f.Required(name), f.Required(template.InstanceOf("another:instance"))) ||
		slices.ContainsFunc(append(f.Volumes(name), f.Directories(name)...), func(volume string) bool { return strings.Contains(volume, instance) })
}

// demands is what the file asks for a unit.
func (p parsed) demands(name unit.Name) (demands, error) {
	if p.err != nil {
		return demands{}, p.err
	}
	options, err := p.file.Options(name)
	if err != nil {
		return demands{}, err
	}
	if p.runs.MountsSubPath() { // an older machine could not start it
		options.Requirements = append(options.Requirements, unit.Requirement{Key: registry.FactSubPaths, Op: unit.In, Values: []string{"yes"}})
	}
	needs, err := p.runs.Resources(name)
	if err != nil {
		return demands{}, err
	}
	data := append(p.runs.Volumes(name), p.runs.Directories(name)...)
	return demands{options, needs, p.runs.Ports(name), p.runs.Required(name), data, p.runs.Devices(name), p.runs.Unbounded(name, needs)}, nil
}

// ending says how a unit with this file ends by itself.
type ending uint8

const (
	unasked  ending = iota
	never           // it is to go on until it is stopped
	idle            // it may find that there is nothing to do: by a condition, or with MayExit=
	jobOnce         // it is a job
	jobAgain        // a job whose file restarts it: a failure does not end it
)

// isJob says whether a unit's file is a job's.
func (fs *files) isJob(u *unitEntry) bool { return fs.endingOf(u.name, u.rec.File) >= jobOnce }

// endingOf says how a unit with this file ends.
func (fs *files) endingOf(name unit.Name, file string) ending {
	h := unit.Hash(file)
	f := fs.byHash[h]
	if f == nil || f.modified == 0 {
		return never
	}
	if f.ends == unasked {
		src, there := fs.records.Get(registry.FileKey(h))
		if !there { // it was just deleted, and that event has not arrived yet
			return never
		}
		f.ends = endingIn(name, parse(name, src.Value).runs)
	}
	return f.ends
}

func endingIn(name unit.Name, f *unit.File) ending {
	switch {
	case f == nil: // it can't be read
		return never
	case f.IsJob():
		if restart, ok := f.Last("Service", "Restart"); ok && restart.Text != "no" {
			return jobAgain
		}
		return jobOnce
	case slices.ContainsFunc(f.Keys("Unit"), func(key string) bool { return strings.HasPrefix(key, "Condition") }):
		return idle
	}
	if o, err := f.Options(name); err == nil && o.MayExit {
		return idle
	}
	return never
}

// placesFiles reports whether a machine may refuse a unit's file only because its
// clusterd is too old to install the files that come with it. Such a refusal says
// nothing about other machines with the same systemd.
func (fs *files) placesFiles(u *unitEntry) bool {
	src, there := fs.records.Get(registry.FileKey(unit.Hash(u.rec.GetFile())))
	return there && container.PlacesFiles(u.name, src.Value)
}

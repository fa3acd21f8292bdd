package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/executable"
	"github.com/clusterd/clusterd/unit/ingress/routeports"
)

// Demands is what a unit's file asks of machines.
type Demands struct {
	Options unit.Options
	Needs   unit.Resources
	ports   []unit.Port
	// Requires are the units that it requires on its machine.
	Requires   []unit.Name
	volumes    []string // and directories, whose data it needs
	devices    []string
	Unbounded  unit.Unbounded
	replicaOf  unit.Name
	executable executable.Need
	routePorts routeports.Claim
}

// ApplyTo adds to what placement knows of a unit what its file asks.
func (a Demands) ApplyTo(to *placement.Unit) {
	to.Options, to.Needs, to.Ports, to.Requires, to.Volumes = a.Options, a.Needs, a.ports, a.Requires, a.volumes
	to.Devices, to.Unbounded, to.ReplicaOf = a.devices, a.Unbounded, a.replicaOf
	to.Executable = a.executable
	to.RoutePorts = a.routePorts
}

// DemandsIn is what placement has of a unit's file.
func DemandsIn(u placement.Unit) Demands {
	return Demands{
		u.Options, u.Needs, u.Ports, u.Requires, u.Volumes, u.Devices, u.Unbounded, u.ReplicaOf,
		u.Executable, u.RoutePorts,
	}
}

// DemandsOf reads what a unit's file asks. If before, which placement already has,
// is from the same file, the file is not read again.
func (fs *Files) DemandsOf(u *Unit, h unit.Hash, before placement.Unit) (Demands, error) {
	if h != "" && Sources(before.Source).Current() == h {
		return DemandsIn(before), nil
	}
	f := fs.ByHash[h]
	if f == nil || f.Modified == 0 {
		return Demands{}, fs.missing(h, u.Name)
	}
	if f.Same != nil && u.Name.HasTemplate(f.SameOf) {
		return *f.Same, nil
	}
	if fs.parsed.Hash != h || !fs.parsed.isValidFor(u.Name) {
		src, there := fs.records.Get(registry.FileKey(h))
		if !there { // it was just deleted, and that event has not arrived yet
			return Demands{}, fs.missing(h, u.Name)
		}
		fs.parsed = Parse(u.Name, src.Value)
		fs.parsed.Hash = h
	}
	a, err := fs.parsed.Demands(u.Name)
	if err != nil {
		SetInner(fs.Lacking, h, u.Name, true) // a damaged file may be repaired
	} else if template, instance := u.Name.Template(); instance && !fs.parsed.Specific {
		f.Same, f.SameOf = new(a), template
	}
	return a, err
}

// Routing returns the routes of a unit's file.
func (fs *Files) Routing(u *Unit) unit.Routing {
	h := unit.Hash(u.Record.File)
	if f := fs.ByHash[h]; f == nil || !f.Routes {
		return unit.Routing{}
	}
	demands, _ := fs.DemandsOf(u, h, placement.Unit{}) // a unit whose file can't be read is not placed
	return demands.Options.Routing()
}

// missing has a unit decided again once its file is written, and returns why it waits.
func (fs *Files) missing(h unit.Hash, name unit.Name) error {
	SetInner(fs.Lacking, h, name, true)
	return fmt.Errorf("its file %s is not in the cluster store; submit it again", h.Short())
}

// Parsed is a unit file that was parsed.
type Parsed struct {
	Hash     unit.Hash
	File     *unit.File
	Runs     *unit.File // what systemd gets of it: its limits and ports count
	Specific bool       // it has specifiers, so it may ask for something different for each instance
	Err      error

	// renderedFor is the unit for which a Quadlet file was rendered; empty for other files.
	renderedFor unit.Name
}

// Parse parses a file, and renders it if need be. One that can't be rendered
// asks for what it says itself: the machines will report what is wrong with it.
func Parse(name unit.Name, src []byte) Parsed {
	var p Parsed
	p.File, p.Err = unit.Parse(string(name), src)
	p.Runs = p.File
	if loaded, err := container.Load(name, src); err == nil {
		p.Runs = loaded.File
	}
	if p.Err == nil && container.Has(p.File) {
		p.renderedFor = name
	}
	p.Specific = bytes.ContainsRune(src, '%') || p.Err == nil && namesInstance(p.Runs, name)
	return p
}

// isValidFor says whether another unit with the same text can use p. A Quadlet file's rendering
// depends on the file's name: two .volume files with one text make two volumes.
func (p Parsed) isValidFor(name unit.Name) bool {
	template, isInstance := p.renderedFor.Template()
	return p.renderedFor == "" || p.renderedFor == name || isInstance && name.HasTemplate(template)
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

// Demands is what the file asks for a unit.
func (p Parsed) Demands(name unit.Name) (Demands, error) {
	if p.Err != nil {
		return Demands{}, p.Err
	}
	options, err := p.File.Options(name)
	if err != nil {
		return Demands{}, err
	}
	options = bundle.WithArchitecture(options, p.File.Bytes())
	needs, err := p.Runs.Resources(name)
	if err != nil {
		return Demands{}, err
	}
	data := slices.Concat(p.Runs.Volumes(name), unit.StorageOf(p.Runs, name).PossibleVolumes(), p.Runs.Directories(name))
	return Demands{
		Options:   options,
		Needs:     needs,
		ports:     p.Runs.Ports(name),
		Requires:  p.Runs.Required(name),
		volumes:   data,
		devices:   p.Runs.Devices(name),
		Unbounded: p.Runs.Unbounded(name, needs),
		replicaOf: replicaOf(name, p.Runs),

		executable: executable.Of(p.Runs, name, &options),
		routePorts: routeports.Of(p.Runs, name, &options),
	}, nil
}

// Ending says how a unit with this file ends by itself.
type Ending uint8

const (
	unasked   Ending = iota
	NeverEnds        // it is to go on until it is stopped
	MayIdle          // it may find that there is nothing to do: by a condition, or with MayExit=
	JobOnce          // it is a job
	JobAgain         // a job whose file restarts it: a failure does not end it
)

// IsJob says whether a unit's file is a job's.
func (fs *Files) IsJob(u *Unit) bool { return fs.EndingOf(u.Name, u.Record.File) >= JobOnce }

// EndingOf says how a unit with this file ends.
func (fs *Files) EndingOf(name unit.Name, file string) Ending {
	h := unit.Hash(file)
	f := fs.ByHash[h]
	if f == nil || f.Modified == 0 {
		return NeverEnds
	}
	if f.ends == unasked {
		src, there := fs.records.Get(registry.FileKey(h))
		if !there { // it was just deleted, and that event has not arrived yet
			return NeverEnds
		}
		f.ends = endingIn(name, Parse(name, src.Value).Runs)
	}
	return f.ends
}

func endingIn(name unit.Name, f *unit.File) Ending {
	switch {
	case f == nil: // it can't be read
		return NeverEnds
	case f.IsJob():
		if restart, ok := f.Last("Service", "Restart"); ok && restart.Text != "no" {
			return JobAgain
		}
		return JobOnce
	case f.MayIdle(name):
		return MayIdle
	}
	return NeverEnds
}

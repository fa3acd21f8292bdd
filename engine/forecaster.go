package engine

import (
	"bytes"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/unit"
)

// Prospective is a unit that isn't there, or isn't wanted, as placement would
// know it if it were to run with the file src, which needs that version of systemd.
// The error is the file's.
func Prospective(name unit.Name, src []byte, systemd int) (placement.Unit, error) {
	would, err := new(Forecaster).Unit(name, src, systemd)
	if err != nil {
		return placement.Unit{}, err
	}
	return *would, nil
}

// Forecaster is Prospective for many units. Instances of a template that follow each other
// share their parsed file, and their demands if these are equal.
type Forecaster struct {
	Machines int // how many the cluster has
	// Bytes is about how much memory the files, demands and global copies of the units so far take.
	Bytes int

	src      []byte
	template unit.Name // empty if the last unit was no instance
	parsed   state.Parsed
	last     *placement.Unit
	class    string // of last
}

// copyBytes is what a global unit's place on a machine takes, until it is in an answer.
const copyBytes = 250

// Unit returns what Prospective does. Units with equal demands share the result, which has the
// name of the first.
func (p *Forecaster) Unit(name unit.Name, src []byte, systemd int) (*placement.Unit, error) {
	if !name.HasTemplate(p.template) || !bytes.Equal(src, p.src) {
		p.template, _ = name.Template()
		p.src, p.parsed, p.class = src, state.Parse(name, src), ""
		p.Bytes += len(src)
	} else if p.parsed.Err == nil {
		p.parsed.File = p.parsed.File.Named(string(name))
	}
	a, err := p.parsed.Demands(name)
	if err != nil {
		return nil, err
	}
	if p.parsed.File.IsOverlay(name) {
		return &placement.Unit{Name: name, Overlay: true, Reached: true}, nil
	}
	if a.Options.Global {
		p.Bytes += copyBytes * p.Machines
	}
	would := placement.Unit{Name: name, Wanted: true, Launched: true, Systemd: systemd}
	a.ApplyTo(&would)
	class, size := would.Class()
	if class != p.class || would.Options.Quorum() != p.last.Options.Quorum() { // the name may have a specifier
		p.last, p.class = new(would), class
		p.Bytes += size
	}
	return p.last, nil
}

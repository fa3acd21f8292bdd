package status

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// An instance that was made from its template keeps that text while it runs. A start or
// restart takes the template's newest, as systemd does. One that was given a file of its
// own keeps it.

// Behind says whether a file is an earlier text of the template; without a template it
// isn't.
func Behind(template *registry.Unit, file string) bool {
	if template == nil || template.GetTarget() == registry.Target_GONE || file == "" || file == template.GetFile() {
		return false
	}
	return slices.ContainsFunc(template.GetHistory(), func(v *registry.UnitVersion) bool { return v.GetFile() == file })
}

// Template is the record of an instance's template; nil when there is none that can be read.
func (p *Snapshot) Template(name unit.Name) *registry.Unit {
	of, ok := name.Template()
	if !ok {
		return nil
	}
	t, looked := p.templates[of]
	if !looked {
		t = registry.Lookup[registry.Unit](p.View, registry.UnitKey(of)) // an unreadable template is reported under its own name
		if p.templates == nil {
			p.templates = map[unit.Name]*registry.Unit{}
		}
		p.templates[of] = t
	}
	return t
}

// Runs says whether a machine has the unit running, as far as is known.
func (p *Snapshot) Runs(name unit.Name) bool { return len(p.RunsOn(name)) > 0 }

// RunsOn are the machines that have the unit running, as far as is known. A machine that
// is temporarily missing may still run it; a unit that failed and waits for its next start
// doesn't run.
func (p *Snapshot) RunsOn(name unit.Name) map[registry.MachineID]bool {
	on := map[registry.MachineID]bool{}
	for _, m := range p.MachinesWithUnits() {
		o := registry.Lookup[registry.Observed](p.View, registry.ObservedKey(m, name))
		if o == nil {
			continue
		}
		now := p.Machine(m).Incarnation
		if o.GetGone() || now != "" && now != o.GetIncarnation() || o.GetSub() == "auto-restart" {
			continue
		}
		if active := o.GetActive(); active != "" && active != "inactive" && active != "failed" {
			on[m] = true
		}
	}
	return on
}

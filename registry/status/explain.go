package status

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Explain says why a unit is where it is, or where it would be. It asks an engine for the
// reasons. It passes nil for a unit that is to run with the file that the cluster has, and
// otherwise a file and the oldest systemd that supports it.
func (p *Snapshot) Explain(in api.ExplainRequest, ask func(file []byte, systemd int) (api.Explanation, error)) (e api.Explanation, err error) {
	if full, err := unit.ParseName(string(in.Unit)); err != nil || full != in.Unit {
		return e, api.BadRequest("explain: unit name %q is not a full name, such as web.service", in.Unit)
	}
	if in.Unit.IsTemplate() {
		return e, api.BadRequest("explain: %s is a template; name an instance, such as %s", in.Unit, in.Unit.InstanceOf("1"))
	}
	systemd := 0
	if len(in.File) == 0 {
		if in.File, systemd, err = p.fileToExplain(in.Unit); err != nil {
			return e, err
		}
	} else {
		systemd = p.systemdFor(in.Unit, in.File)
	}
	if e, err = ask(in.File, systemd); err != nil {
		return e, err
	}
	wanted := in.File == nil
	e.Wanted = wanted
	if waits := p.pending(in.Unit); wanted && !e.Pending && waits != nil {
		e.Waits = waits.Text
	}
	e.Unhealthy = p.healthProblems(in.Unit)
	return e, nil
}

// systemdFor is the oldest systemd that a unit would be placed on with a file, as simulate has
// it. A file with a setting that no known systemd has is explained as with --allow-unknown.
func (p *Snapshot) systemdFor(name unit.Name, src []byte) int {
	hash := unit.HashOf(src)
	would, err := p.planUnit(api.Addition{Unit: name, File: hash}, map[unit.Hash][]byte{hash: src})
	if err != nil || would.Systemd > unit.Newest { // the engine says what is wrong with a file
		return 0
	}
	return would.Systemd
}

// healthProblems returns the reasons why a unit is unhealthy where it runs.
func (p *Snapshot) healthProblems(name unit.Name) (list []api.Ailment) {
	u, _ := p.Unit(name)
	for _, s := range u.States {
		if s.HealthReason != "" {
			list = append(list, api.Ailment{MachineName: api.MachineName{Machine: s.Machine, Hostname: s.Hostname}, Why: s.HealthReason})
		}
	}
	return list
}

// fileToExplain returns the file of a unit that is not to run now, and the systemd that it
// needs. It returns no file for a unit that is to run, because the engine knows that file.
func (p *Snapshot) fileToExplain(name unit.Name) (src []byte, systemd int, err error) {
	rec, ok := p.View.Get(registry.UnitKey(name))
	if !ok {
		return nil, 0, api.NoSuchUnit.Errorf("explain: no unit %s; submit it first, or give its file: clusterctl explain ./%s", name, name)
	}
	u, err := registry.Decode[registry.Unit](rec)
	if err != nil {
		return nil, 0, api.Conflict("explain %s: %v", name, err)
	}
	if u.Target == registry.Target_LOADED || u.Target == registry.Target_LAUNCHED {
		return nil, 0, nil
	}
	file, ok := p.View.Get(registry.FileKey(unit.Hash(u.File)))
	if !ok {
		return nil, 0, api.Conflict("explain %s: its file %s is not in the registry; submit it again", name, unit.Hash(u.File).Short())
	}
	return file.Value, int(u.NeedsSystemd), nil
}

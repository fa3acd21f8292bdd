package ownership

import (
	"bytes"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// storedUnit is what a unit has before the change.
type storedUnit struct {
	name    unit.Name
	file    unit.Hash
	data    []confine.Need
	volumes []confine.Claim // only if it has data needs
	front   unit.Frontend
}

// unitsOf returns the units of a set that have protected data or a frontend. A template stands
// for the instances that have its text, unless that has specifiers.
func (l *Ledger) unitsOf(set string) []*storedUnit {
	units, known := l.stored[set]
	if known {
		return units
	}
	skipped, p := map[string]bool{}, status.New(l.view, nil, status.Health{}, time.Time{})
	for name, rec := range registry.Under[unit.Name](l.view, registry.UnitsPrefix) {
		u, _ := registry.Decode[registry.Unit](rec) // one that can't be read doesn't run
		key := name.Prefix() + u.GetFile()
		if u.GetSet() != set || u.GetTarget() == registry.Target_GONE || skipped[key] {
			continue
		}
		text := l.view.File(unit.Hash(u.GetFile()))
		stored, byInstance := readStored(name, text), bytes.Contains(text, []byte("%"))
		if stored != nil {
			stored.file = unit.Hash(u.GetFile())
			stored.addKept(p.UnitRecords.KeptRules(name, u))
			units = append(units, stored)
		}
		_, changed := l.changed[name]
		standsForInstances := name.IsTemplate() && !byInstance && !changed
		skipped[key] = stored == nil || standsForInstances
	}
	if l.stored == nil {
		l.stored = map[string][]*storedUnit{}
	}
	l.stored[set] = units
	return units
}

// addKept adds the access rules that the ingress has kept through an automatic rollback. The unit's next text ends
// them.
func (u *storedUnit) addKept(kept []status.KeptRule) {
	for _, k := range kept {
		others := slices.DeleteFunc(u.front.Rules, func(r unit.AtLine[route.Rule]) bool { return r.Value.Route == k.Route })
		u.front.Rules = append(others, unit.AtLine[route.Rule]{Value: k.Rule})
	}
}

// readStored returns nil for a text that gives no unit protected data or a frontend.
func readStored(name unit.Name, text []byte) *storedUnit {
	f, err := unit.Parse(string(name), text)
	if err != nil {
		return nil
	}
	o, _ := f.Options(name) // they were checked when the unit was applied
	u := &storedUnit{name: name, data: confine.DataNeeds(f, &o), front: f.Frontend(name)}
	if len(u.data) > 0 {
		u.volumes = volumeClaims(name, text)
	} else if !unit.MayHaveFrontend(text) {
		return nil
	}
	return u
}

package apply

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// trace is what machines have of a unit whose own record is lost. When that
// record is written again it must not stop what runs. It must not count its
// changes from one again either: machines would take them for changes that they
// carried out long ago.
type trace struct {
	target     registry.Target // the highest that any machine has for it
	generation uint64          // the highest that any machine was told
}

// traces finds what machines have of these units.
func traces(view registry.View, names map[unit.Name]bool) map[unit.Name]trace {
	// Past a few, going through everything once is cheaper than looking for each.
	const few = 10
	found := map[unit.Name]trace{}
	if len(names) == 0 {
		return found
	}
	if len(names) <= few {
		for _, m := range status.New(view, nil, status.Health{}, time.Time{}).MachinesWithUnits() {
			for name := range names {
				found[name] = found[name].with(view, m, name)
			}
		}
		return found
	}
	for _, prefix := range []string{registry.AssignmentsPrefix, registry.ObservedPrefix} {
		for rec := range view.Range(registry.Prefix(prefix)) {
			m, name, ok := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, prefix))
			if ok && names[name] {
				found[name] = found[name].with(view, m, name)
			}
		}
	}
	return found
}

// with returns t with one more machine's state added.
func (t trace) with(view registry.View, m registry.MachineID, name unit.Name) trace {
	if a := registry.Lookup[registry.Assignment](view, registry.AssignmentKey(m, name)); a != nil {
		t.generation = max(t.generation, a.GetGeneration())
		if a.GetTarget() != registry.Target_GONE {
			t.target = max(t.target, a.GetTarget())
		}
		return t
	}
	o := registry.Lookup[registry.Observed](view, registry.ObservedKey(m, name))
	if o == nil || o.GetGone() || !livesAs(view, m, o.GetIncarnation()) {
		return t
	}
	t.generation = max(t.generation, o.GetGeneration())
	switch o.GetActive() {
	case "active", "activating", "reloading":
		t.target = registry.Target_LAUNCHED
	case "":
	default:
		t.target = max(t.target, registry.Target_LOADED)
	}
	return t
}

// livesAs says whether a machine is alive in this incarnation.
func livesAs(view registry.View, m registry.MachineID, incarnation string) bool {
	alive := registry.Lookup[registry.Alive](view, registry.AliveKey(m))
	return alive != nil && alive.Incarnation == incarnation
}

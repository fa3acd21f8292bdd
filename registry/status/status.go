package status

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/unit"
)

var TargetWords = map[registry.Target]string{
	registry.Target_INACTIVE: api.TargetInactive,
	registry.Target_LOADED:   api.TargetLoaded,
	registry.Target_LAUNCHED: api.TargetLaunched,
	registry.Target_GONE:     api.TargetGone,
}

// ParseTarget reads a word of Change.Target.
func ParseTarget(word string) (registry.Target, bool) {
	for t, w := range TargetWords {
		if w == word {
			return t, true
		}
	}
	return registry.Target_TARGET_UNSPECIFIED, false
}

// Snapshot is the cluster as one view of the registry shows it, in the API's
// types. It reads no clock and asks nobody.
type Snapshot struct {
	View       registry.View
	Files      *Files
	Now        time.Time
	Health     Health
	Stale      time.Duration                   // how old the view is, if the registry doesn't answer
	Notice     string                          // what operators should know of the registry's etcd
	machines   map[registry.MachineID]*Machine // what was looked at so far
	lookup     sync.Mutex                      // guards machines
	Leader     registry.MachineID
	loaded     []registry.MachineID          // machinesWithUnits, once it was asked for
	pended     map[unit.Name]registry.Record // the pending records of a window; nil: look each one up
	mostSilent *bool                         // outOfTouch, once it was asked for
	// hostnames caches how many machines have each host name. lookup guards it.
	hostnames map[string]int
	// templates caches the records of the templates that were asked for.
	templates map[unit.Name]*registry.Unit
	// secrets caches the records of the secrets that were asked for.
	secrets map[string]*registry.Secret
	// pushed caches the latest push and pull of each name; see HasPushedOrPulled.
	pushed map[pushedName]*registry.Image

	// grants caches grantsOf.
	grants map[registry.MachineID]machineGrants
	site   atomic.Pointer[exposure.Site] // see Site
}

// New returns a snapshot of view. Without files, it parses each unit file that it is asked about anew.
func New(view registry.View, files *Files, h Health, now time.Time) *Snapshot {
	if files == nil {
		files = NewFiles()
	}
	if h.Seen == nil {
		h.Timeouts = Timeouts{Grace: DeadAfter, Settle: Settle, AwayLimit: AwayLimit}
		h.Seen = func(_ registry.MachineID, living bool, _ registry.Revision) Presence {
			return Presence{Living: living, Missing: now}
		}
	}
	p := &Snapshot{View: view, Files: files, Now: now, Health: h, machines: map[registry.MachineID]*Machine{}}
	p.Leader = registry.MachineID(registry.Lookup[registry.Leader](view, registry.LeaderKey).GetMachine())
	return p
}

// OfSet are the names of the units that belong to a set, sorted. One-off units are left out: a
// plan would remove them.
func (p *Snapshot) OfSet(set string) []unit.Name {
	var names []unit.Name
	for name, u := range p.StoredUnits() {
		if u.GetSet() == set && !u.GetOneOff() {
			names = append(names, name)
		}
	}
	return names
}

// WithInstances returns a set's units, sorted, with the instances of its templates that scale or
// start have made: those belong to no set.
func (p *Snapshot) WithInstances(set string) (names []unit.Name) {
	for name, u := range p.StoredUnits() {
		template := p.Template(name)
		isInstance := u.Set == "" && template.GetSet() == set && (u.File == template.File || Behind(template, u.File))
		if u.Set == set || isInstance {
			names = append(names, name)
		}
	}
	return names
}

// Known are the names of all units that were submitted, sorted.
func (p *Snapshot) Known() []unit.Name {
	var names []unit.Name
	for rec := range p.View.Range(registry.Prefix(registry.UnitsPrefix)) {
		names = append(names, unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix)))
	}
	return names
}

// Reported returns the sorted names of all units that a machine has reported, or that any
// machine has reported if none is given.
func (p *Snapshot) Reported(on registry.MachineID) []unit.Name {
	begin := registry.ObservedPrefix
	if on != "" {
		begin += string(on) + "/"
	}
	names := map[unit.Name]bool{}
	for rec := range p.View.Range(registry.Prefix(begin)) {
		if _, name, ok := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, registry.ObservedPrefix)); ok {
			names[name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// UnitsNamed returns the units with these names, known or not, in this order.
// Above a few thousand lookups, reading everything once is cheaper.
func (p *Snapshot) UnitsNamed(names []unit.Name) []api.Unit {
	const looksMost = 10_000
	var states map[unit.Name][]api.UnitState
	if len(names)*len(p.MachinesWithUnits()) > looksMost {
		f := filter{names: make(map[unit.Name]bool, len(names))}
		for _, name := range names {
			f.names[name] = true
		}
		states = p.statesByUnit(window{string(slices.Min(names)), string(slices.Max(names)) + "\x00"}, f, f.prefixes())
	}
	out := make([]api.Unit, len(names))
	for i, name := range names {
		if states != nil {
			rec, _ := p.View.Get(registry.UnitKey(name))
			out[i] = p.describe(name, rec, states[name])
		} else {
			out[i], _ = p.Unit(name)
		}
	}
	return out
}

// Unit returns one unit; false if there is no record of it.
func (p *Snapshot) Unit(name unit.Name) (api.Unit, bool) {
	var states []api.UnitState
	for _, m := range p.MachinesWithUnits() {
		assigned, _ := p.View.Get(registry.AssignmentKey(m, name))
		observed, _ := p.View.Get(registry.ObservedKey(m, name))
		if s, ok := p.unitState(m, assigned, observed); ok {
			states = append(states, s)
		}
	}
	rec, _ := p.View.Get(registry.UnitKey(name))
	u := p.describe(name, rec, states)
	return u, u.Known || len(u.States) > 0
}

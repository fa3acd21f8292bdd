package names

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/unit"
)

// Directory knows for each name that somebody follows which units have it and where they
// were seen, so that a change only costs work for the names it affects, not a look at
// all machines.
type Directory struct {
	mu         sync.Mutex
	names      map[string]*followedName
	machines   map[registry.MachineID]*followedMachine
	declared   nameIndex // by Name=
	lowercased nameIndex // of files whose names have capitals
	aliases    aliases
	locations  locations
	departures departures
	checked    time.Time // when all these machines were looked at last
	reserved   reserved
	nearby     nearby

	routed        map[unit.Name]routedFiles
	ingressStates map[registry.MachineID]string // of the ingress machines, as they were last reported
}

// followedName is one name that is followed.
type followedName struct {
	name      string
	followers map[*follower]bool
	units     map[unit.Name][]registry.MachineID
	line      []byte // what it leads to, as it was last found
	version   int    // of line; 0: not computed yet
	stale     bool   // something has changed since
}

// followedMachine is a machine where units with such names were seen.
type followedMachine struct {
	names map[*followedName]int // how many units of each
	state status.Liveness       // as these names last saw it; zero: not computed yet
}

// follower is one call.
type follower struct {
	sent    map[*followedName]int // the version that it has of each of its names
	pending map[*followedName]bool
	wake    feed.Signal
}

// NewDirectory makes an empty one; Update fills it.
func NewDirectory() *Directory {
	return &Directory{names: map[string]*followedName{}, machines: map[registry.MachineID]*followedMachine{},
		declared: newNameIndex(), lowercased: newNameIndex(), aliases: newAliases(), locations: newLocations(), departures: newDepartures(),
		reserved: newReserved(), nearby: newNearby(), routed: map[unit.Name]routedFiles{}, ingressStates: map[registry.MachineID]string{}}
}

func newFollower() *follower {
	return &follower{sent: map[*followedName]int{}, pending: map[*followedName]bool{}, wake: feed.NewSignal()}
}

// Update notes what has changed in the registry, which view has already.
func (d *Directory) Update(news registry.Changes, view registry.View) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range news.Events {
		prefix, rest, _ := strings.Cut(e.Key, "/")
		switch prefix + "/" {
		case registry.UnitsPrefix:
			before := d.namesOf(unit.Name(rest))
			d.index(unit.Name(rest), e, view)
			d.noteShortNames(unit.Name(rest), before, view)
			d.noteMember(unit.Name(rest), slices.Compact(append(before, d.namesOf(unit.Name(rest))...)), view)
			d.unitChanged(unit.Name(rest), view)
		case registry.AssignmentsPrefix, registry.ObservedPrefix:
			m, name, _ := registry.CutMachineUnit(rest)
			d.locations.update(name, m, e.Deleted, view)
			if prefix+"/" == registry.AssignmentsPrefix {
				d.noteResident(m, name, view)
			}
			if len(d.names) > 0 {
				d.unitChanged(name, view)
			}
		case registry.NetworksPrefix:
			if _, _, name, _ := registry.CutNetworkKey(rest); d.names[name] != nil {
				d.names[name].changed()
			}
		case registry.AlivePrefix, registry.MachinesPrefix, registry.SettingsPrefix:
			m, _, _ := strings.Cut(rest, "/")
			if h := d.machines[registry.MachineID(m)]; h != nil {
				h.changed()
			}
			d.touch(inside.MachinesName)
		case registry.CopiesPrefix: // its units may have begun or ceased to run on a grant
			m, _, isOrder := strings.Cut(rest, "/orders/")
			if h := d.machines[registry.MachineID(m)]; isOrder && h != nil {
				h.changed()
			}
		case registry.SetsPrefix:
			d.setChanged(rest, e)
		case registry.ClusterPrefix:
			if e.Key == registry.IngressKey {
				d.ingressChanged()
			}
		}
	}
	d.updateReserved(view)
	d.releaseDestroyed(view)
}

// touch marks a name as changed, if it is followed.
func (d *Directory) touch(name string) {
	if n := d.names[name]; n != nil {
		n.changed()
	}
}

// unitsCalled returns the units that have a name.
func (d *Directory) unitsCalled(p *status.Snapshot, name string) []unit.Name {
	return slices.Concat(netstatus.NamesOf(p).WithName(name), d.lowercased.units(name), d.declared.units(name))
}

// index notes the names that a unit's changed record gives it.
func (d *Directory) index(name unit.Name, e registry.Event, view registry.View) {
	var file registry.Record
	u, err := registry.Decode[registry.Unit](e.Record)
	if err != nil || e.Deleted {
		u = nil
	} else { // a destroyed unit serves until its dependents have stopped
		file, _ = view.Get(registry.FileKey(unit.Hash(u.GetFile())))
	}
	d.noteDeparture(name, u, view)
	d.noteRoutes(name, u, view)
	before := d.declared.of[name]
	d.touchNamesakes(before)
	d.declared.set(name, netstatus.ExtraName(name, file.Value))
	if n := d.names[before]; n != nil && d.declared.of[name] != before {
		d.untrack(n, name)
		n.changed()
	}
	if called, ok := name.Called(); ok && called != name.Prefix() {
		if e.Deleted {
			called = ""
		}
		d.lowercased.set(name, called)
	}
	for _, network := range d.aliases.set(name, file, d.namesOf(name)) {
		d.touch(api.NetworkName(network))
		d.touchOwner(network)
	}
}

// namesOf are the names that a unit has in the whole cluster.
func (d *Directory) namesOf(name unit.Name) (names []string) {
	if called, ok := name.Called(); ok {
		names = append(names, called)
	}
	if called := d.declared.of[name]; called != "" {
		names = append(names, called)
	}
	return names
}

// unitChanged notes a change of a unit, or of its copy on a machine.
func (d *Directory) unitChanged(name unit.Name, view registry.View) {
	if stem, ok := strings.CutSuffix(string(name), ".socket"); ok {
		name = unit.Name(stem + ".service") // which is reached at the socket's ports
	}
	for _, called := range d.namesOf(name) {
		d.touchNamesakes(called)
		if n := d.names[called]; n != nil {
			d.track(n, name, view)
			n.changed()
		}
	}
}

// track notes on which machines a unit with a name has records now. A unit of which nothing
// is left is forgotten.
func (d *Directory) track(n *followedName, name unit.Name, view registry.View) {
	on := d.locations.on(name)
	if len(on) > 0 && slices.Equal(on, n.units[name]) {
		return
	}
	d.untrack(n, name)
	if _, known := view.Get(registry.UnitKey(name)); name.IsTemplate() || !known && len(on) == 0 {
		return
	}
	n.units[name] = on
	for _, m := range on {
		if d.machines[m] == nil {
			d.machines[m] = &followedMachine{names: map[*followedName]int{}}
		}
		d.machines[m].names[n]++
	}
}

// untrack undoes track.
func (d *Directory) untrack(n *followedName, name unit.Name) {
	for _, m := range n.units[name] {
		h := d.machines[m]
		if h.names[n]--; h.names[n] == 0 {
			delete(h.names, n)
		}
		if len(h.names) == 0 {
			delete(d.machines, m)
		}
	}
	delete(n.units, name)
}

func (n *followedName) changed() {
	n.stale = true
	for f := range n.followers {
		f.pending[n] = true
		f.wake.Raise()
	}
}

func (h *followedMachine) changed() {
	for n := range h.names {
		n.changed()
	}
}

// follow subscribes f to these names. Only the first follower of a name causes a search
// for its units. That search uses the snapshot from see, taken after changes of the name
// are being tracked.
func (d *Directory) follow(f *follower, names []string, see func() *status.Snapshot) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var unknown []*followedName
	for _, name := range names {
		name = strings.ToLower(name)
		n := d.names[name]
		if n == nil {
			n = &followedName{name: name, followers: map[*follower]bool{}, units: map[unit.Name][]registry.MachineID{}, stale: true}
			d.names[name] = n
			unknown = append(unknown, n)
		}
		n.followers[f], f.pending[n], f.sent[n] = true, true, 0
	}
	if len(unknown) == 0 {
		return
	}
	p := see()
	for _, n := range unknown {
		for _, name := range d.unitsCalled(p, n.name) {
			d.track(n, name, p.View)
		}
	}
}

// leave ends what follow began.
func (d *Directory) leave(f *follower) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for n := range f.sent {
		if delete(n.followers, f); len(n.followers) == 0 {
			delete(d.names, n.name)
			d.forgetNearby(n.name)
			for name := range n.units {
				d.untrack(n, name)
			}
		}
	}
}

// changedLines returns the lines about f's names that f has not been sent yet.
func (d *Directory) changedLines(f *follower, see func() *status.Snapshot) (lines [][]byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	see = sync.OnceValue(see) // most followers have no news, and need no snapshot
	for n := range f.pending {
		delete(f.pending, n)
		if n.stale {
			d.find(n, see())
		}
		if f.sent[n] != n.version {
			f.sent[n] = n.version
			lines = append(lines, n.line)
		}
	}
	return lines
}

// checkMachines looks at the machines again, unless that was done a moment ago: news from gossip
// and the passing of time do not show up as changes in the registry.
func (d *Directory) checkMachines(see func() *status.Snapshot) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.checked) < api.WatchBeat/2 {
		return
	}
	d.checked = time.Now()
	p := see()
	d.checkIngressMachines(p)
	for m, h := range d.machines {
		h.note(p.Liveness(m))
	}
}

// note records the machine's state.
func (h *followedMachine) note(state status.Liveness) {
	if before := h.state; before != state {
		if h.state = state; before != (status.Liveness{}) {
			h.changed()
		}
	}
}

// find finds out where a name leads.
func (d *Directory) find(n *followedName, p *status.Snapshot) {
	for _, on := range n.units {
		for _, m := range on {
			d.machines[m].note(p.Liveness(m))
		}
	}
	found := api.NamedUnits{Name: n.name, Places: netstatus.NamesOf(p).Named(n.name, n.units)}
	if len(found.Places) == 0 {
		found.Places = d.departures.places(n.name)
	}
	d.addReserved(&found, p)
	d.findNearby(&found, p)
	found.Ingress = d.findIngress(n, p)
	if network, ok := strings.CutPrefix(n.name, api.NetworkPrefix); ok {
		found.Aliases = d.aliases.on(network)
	}
	line, _ := json.Marshal(found) // it always has a JSON form
	if line = append(line, '\n'); !bytes.Equal(line, n.line) {
		n.line = line
		n.version++
	}
	n.stale = false
}

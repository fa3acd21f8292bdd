package networks

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Directory keeps the views of the networks that machines follow. A change costs work only for
// the networks that it affects, and only the changed machine's records are read again.
type Directory struct {
	SubnetKey overlay.SubnetKey // set before Run; empty: views have no proofs

	see     func(registry.View) *status.Snapshot
	confirm func(context.Context) error
	loop    *feed.Loop

	mu        sync.Mutex
	view      registry.View    // that the indexes describe
	snapshot  *status.Snapshot // of view, for one round; nil: not made yet
	slices    relation[registry.MachineID, unit.Network]
	addresses addressIndex
	members   memberIndex
	keys      keyIndex
	machines  machineAddresses
	routes    machineRoutes
	followed  map[unit.Network]*network
	stale     map[*network]bool
	followers map[*follower]bool
	early     map[*follower]bool // those whose floor is ahead of view
}

// network is one that is followed.
type network struct {
	name      unit.Network
	followers map[*follower]bool
	parts     map[registry.MachineID]*part // nil: not read yet
	changed   map[registry.MachineID]bool  // whose parts are out of date
	declared  map[string]overlay.Service   // nil: out of date
	scrapers  []unit.Name                  // valid with declared
	encoded   []byte                       // the view, with revision 0; nil: there is none to send
	version   int                          // of encoded
	revision  registry.Revision            // at which encoded was last found to be right
}

// NewDirectory makes an empty one; Update fills it, and Run makes the views. see judges a view of
// the copy, and confirm waits until the copy has all that the registry has.
func NewDirectory(see func(registry.View) *status.Snapshot, confirm func(context.Context) error) *Directory {
	return &Directory{
		see: see, confirm: confirm, loop: feed.NewLoop(),
		slices:    relation[registry.MachineID, unit.Network]{},
		addresses: addressIndex{map[unitInstance][]unit.Network{}, relation[site, unit.Name]{}, relation[unit.Name, registry.MachineID]{}},
		members:   newMemberIndex(),
		keys:      keyIndex{map[registry.MachineID]claim{}, relation[string, registry.MachineID]{}},
		machines:  machineAddresses{},
		routes:    machineRoutes{},
		followed:  map[unit.Network]*network{}, stale: map[*network]bool{}, followers: map[*follower]bool{}, early: map[*follower]bool{},
	}
}

// Update notes what has changed in the registry, which view has already.
func (d *Directory) Update(news registry.Changes, view registry.View) {
	if news.Err != nil {
		d.dismiss(news.Err)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.view, d.snapshot = view, nil
	for _, e := range news.Events {
		d.note(e)
	}
	for f := range d.early {
		if f.floor <= view.Revision() {
			delete(d.early, f)
			f.wake.Raise()
			d.loop.Work()
		}
	}
}

func (d *Directory) note(e registry.Event) {
	kind, rest, _ := strings.Cut(e.Key, "/")
	machine, name, _ := registry.CutMachineUnit(rest)
	switch kind + "/" {
	case registry.NetworksPrefix:
		d.noteNetwork(rest, e.Deleted)
	case registry.ObservedPrefix:
		for _, n := range d.addresses.update(unitInstance{machine, name}, e) {
			d.siteChanged(site{n, machine})
		}
	case registry.AssignmentsPrefix:
		d.instanceChanged(unitInstance{machine, name})
		if n, ok := name.Network(); ok { // it says whether the machine is a guest
			d.siteChanged(site{n, machine})
		}
	case registry.UnitsPrefix:
		d.unitChanged(unit.Name(rest))
		if d.members.update(unit.Name(rest), e, d.view) && len(d.followed) > 0 {
			d.loop.Work()
		}
	case registry.TunnelsPrefix:
		for _, m := range append(d.keys.update(machine, e), machine) {
			d.machineChanged(m)
		}
	case registry.MachinesPrefix:
		if d.machineChanged(machine); d.machines.update(machine, e) {
			d.markAllStale()
		}
		if d.routes.update(machine, e) {
			d.markAllStale()
		}
	case registry.AlivePrefix, registry.SettingsPrefix:
		d.machineChanged(machine)
	case registry.ClusterPrefix:
		if e.Key == registry.ClusterKey {
			d.markAllStale()
		} else if e.Key == registry.IngressKey {
			for m := range d.slices {
				d.machineChanged(m)
			}
		}
	}
}

func (d *Directory) markAllStale() {
	for _, n := range d.followed {
		d.markStale(n)
	}
}

func (d *Directory) noteNetwork(key string, deleted bool) {
	name, m, _, _ := registry.CutNetworkKey(key)
	if m != "" {
		d.slices.set(m, name, !deleted)
		d.siteChanged(site{name, m})
	} else {
		d.namesChanged(name)
	}
}

// unitChanged marks the sites of a unit's copies, whose rank depends on its target.
func (d *Directory) unitChanged(name unit.Name) {
	for m := range d.addresses.machines[name] {
		d.instanceChanged(unitInstance{m, name})
	}
}

func (d *Directory) instanceChanged(c unitInstance) {
	for _, n := range d.addresses.networks[c] {
		d.siteChanged(site{n, c.machine})
	}
}

func (d *Directory) machineChanged(m registry.MachineID) {
	for n := range d.slices[m] {
		d.siteChanged(site{n, m})
	}
}

func (d *Directory) siteChanged(s site) {
	if n := d.followed[s.network]; n != nil {
		n.changed[s.machine] = true
		d.markStale(n)
	}
}

func (d *Directory) namesChanged(name unit.Network) {
	if n := d.followed[name]; n != nil {
		n.declared = nil
		d.markStale(n)
	}
}

func (d *Directory) markStale(n *network) {
	d.stale[n] = true
	d.loop.Work()
}

// Run makes the views until ctx ends, and then ends the calls of all followers. Without
// followers it does nothing.
func (d *Directory) Run(ctx context.Context) {
	d.loop.Run(ctx, feed.Source{Round: d.round, Followed: d.isFollowed, Drifted: func() bool { return len(d.drifted()) > 0 }, Confirm: d.judgeAgain, Dismiss: d.dismiss})
}

// round makes the views that are stale. The copy waits for one network at a time, not for all.
func (d *Directory) round() {
	d.mu.Lock()
	var stale map[*network]bool
	if d.snapshot = nil; d.view.Revision() > 0 {
		d.readMembers()
		stale = maps.Clone(d.stale)
	}
	d.mu.Unlock()
	for n := range stale {
		d.mu.Lock()
		if d.stale[n] {
			d.remake(n)
		}
		d.mu.Unlock()
	}
}

func (d *Directory) current() *status.Snapshot {
	if d.snapshot == nil {
		d.snapshot = d.see(d.view)
	}
	return d.snapshot
}

func (d *Directory) readMembers() {
	if len(d.members.unread) > 0 {
		for _, name := range d.members.read(d.current()) {
			d.namesChanged(name)
		}
	}
}

// remake brings a network's view up to date, and wakes the followers that lack it.
func (d *Directory) remake(n *network) {
	d.readMembers()
	delete(d.stale, n)
	p := d.current()
	if n.parts == nil {
		n.parts = map[registry.MachineID]*part{}
		for m := range registry.Under[registry.MachineID](p.View, registry.SubnetsOf(n.name)) {
			n.changed[m] = true
		}
	}
	for m := range n.changed {
		if n.parts[m] = d.partOf(p, site{n.name, m}); n.parts[m] == nil {
			delete(n.parts, m)
		}
	}
	clear(n.changed)
	if n.declared == nil {
		n.declared = d.declaredNames(p, n.name)
		n.scrapers = d.scrapersOf(n.name)
	}
	var encoded []byte
	if r := registry.Lookup[registry.Network](p.View, registry.NetworkKey(n.name)); settled(p.View, r) {
		v := viewOf(n.name, r, n.parts, n.declared)
		v.Scrapers = n.scrapers
		v.RangeShared = d.machines.anyIn(v.Range) || d.routes.anyWiderThan(v.Range)
		encoded, _ = json.Marshal(v) // it always has a JSON form
		encoded = append(encoded, '\n')
	}
	if !bytes.Equal(encoded, n.encoded) {
		n.encoded = encoded
		n.version++
	}
	n.revision = p.View.Revision()
	for f := range n.followers {
		if f.lacks(n) {
			f.wake.Raise()
		}
	}
}

// judgeAgain marks the sites that have drifted, once the copy is confirmed.
func (d *Directory) judgeAgain(ctx context.Context) error {
	changed := d.drifted()
	if err := d.confirm(ctx); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.snapshot = nil
	for _, s := range changed {
		d.siteChanged(s)
	}
	return nil
}

func (d *Directory) isFollowed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.followers) > 0
}

// drifted returns the sites whose machines are no longer as alive as their parts say.
func (d *Directory) drifted() (sites []site) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.snapshot = nil
	for _, n := range d.followed {
		for m, part := range n.parts {
			if d.current().Differs(m, part.liveness) {
				sites = append(sites, site{n.name, m})
			}
		}
	}
	return sites
}

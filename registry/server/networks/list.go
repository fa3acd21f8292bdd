package networks

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// list answers overlay.ListCall. It reads the snapshot and not the indexes, so that a deployer's
// answer has only its sets.
func (h handlers) list(p *status.Snapshot, r *http.Request) (*overlay.Networks, error) {
	only := unit.Network(r.URL.Query().Get("name"))
	if only != "" {
		if err := checkOverlay(p, only); err != nil {
			return nil, err
		}
	}
	names := netstatus.NetworksOf(p).List()
	members := relation[unit.Network, unit.Name]{}
	for name, rec := range registry.Under[unit.Name](p.View, registry.UnitsPrefix) {
		if n, ok := name.Network(); ok && checkOverlay(p, n) == nil {
			names = append(names, n)
		}
		if file := submittedFile(rec); status.MayNameNetwork(p.View.File(file)) {
			for n := range p.Files.About(p.View, file, name).Networks {
				members.set(n, name, true)
			}
		}
	}
	slices.Sort(names)
	list := &overlay.Networks{Networks: []overlay.Network{}, Stale: p.Stale}
	problems := map[unit.Network][]overlay.Problem{}
	for _, problem := range h.directory.problems(p) {
		problems[problem.Network] = append(problems[problem.Network], problem)
	}
	for _, n := range slices.Compact(names) {
		if only == "" || n == only {
			described := h.directory.describe(p, n, members[n])
			described.Problems = problems[n]
			list.Networks = append(list.Networks, described)
		}
	}
	return list, nil
}

// checkOverlay returns an error unless an overlay network has this name.
func checkOverlay(p *status.Snapshot, n unit.Network) error {
	rec, _ := p.View.Get(registry.UnitKey(n.Service()))
	if _, there := p.View.Get(registry.NetworkKey(n)); there && !strings.Contains(string(n), "/") {
		return nil
	}
	text := p.View.File(submittedFile(rec))
	if text == nil {
		return api.NotFound("%s: no such network; see clusterctl network list", n)
	}
	if f, err := unit.Parse(string(n), text); err != nil || !f.IsOverlay(n.Service()) {
		return api.BadRequest("%s is a bridge network: it stays on one machine, and has no tunnel; for one that spans machines, write Driver=overlay in its file", n)
	}
	return nil
}

// peersOf returns the machines of a network, by id.
func (d *Directory) peersOf(p *status.Snapshot, n unit.Network) (peers []overlay.Peer) {
	for m := range registry.Under[registry.MachineID](p.View, registry.SubnetsOf(n)) {
		if peer, _, ok := peerOf(p, site{n, m}, d.keyOwner(m)); ok {
			peers = append(peers, peer)
		}
	}
	return peers
}

func (d *Directory) keyOwner(m registry.MachineID) registry.MachineID {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.keys.owner(m)
}

// describe describes a network with these submitted members, except its problems.
func (d *Directory) describe(p *status.Snapshot, n unit.Network, members map[unit.Name]bool) overlay.Network {
	r, peers := registry.Lookup[registry.Network](p.View, registry.NetworkKey(n)), d.peersOf(p, n)
	out := overlay.Network{Name: n, Blocks: prefixes(r.GetBlocks()), Internal: r.GetInternal(), Machines: []overlay.Machine{}}
	for _, peer := range peers {
		out.Machines = append(out.Machines, overlay.Machine{Peer: peer, State: p.Machine(peer.Machine).State})
	}
	var instances []netstatus.Instance
	out.Members, instances = membersOf(p, n, peers, members)
	declared := map[string]overlay.Service{}
	for member := range members {
		rec, _ := p.View.Get(registry.UnitKey(member))
		for _, name := range p.Files.About(p.View, submittedFile(rec), member).Networks[n] {
			declared[name.Name] = withName(declared[name.Name], name)
		}
	}
	out.Names = servicesOf(declared, instances)
	for i, s := range out.Names {
		out.Names[i].Address = netstatus.InstancesOf(p).ServiceAddress(n, s.Name)
	}
	switch {
	case r == nil:
		out.Notes = []string{"it has no addresses yet"}
	case !settled(p.View, r):
		out.Notes = []string{"the cluster store was restored: its machines keep what they have until the leader knows which addresses are in use"}
	case slices.ContainsFunc(instances, func(in netstatus.Instance) bool { return len(in.Routed) > 0 }):
		out.Notes = missingIngress(p, n, peers)
	}
	if note := r.GetNote(); note != "" {
		out.Notes = append(out.Notes, note)
	}
	return out
}

// membersOf returns the copies of a network's members, by unit, and those that have an address.
func membersOf(p *status.Snapshot, n unit.Network, peers []overlay.Peer, submitted map[unit.Name]bool) ([]overlay.Member, []netstatus.Instance) {
	members, placed := []overlay.Member{}, map[unit.Name]bool{}
	var instances []netstatus.Instance
	for _, peer := range peers {
		units := append(unitstatus.Of(p).On(peer.Machine), unitstatus.Of(p).Reported(peer.Machine)...)
		slices.Sort(units)
		for _, name := range slices.Compact(units) {
			in, ok := netstatus.InstancesOf(p).Get(n, peer.MachineSubnet, name, peer.Machine)
			if ok && (submitted[name] || in.Address.IsValid()) {
				on := api.MachineName{Machine: peer.Machine, Hostname: peer.Hostname}
				members, instances = append(members, overlay.Member{Unit: name, On: on, Address: in.Address}), append(instances, in)
				placed[name] = true
			}
		}
	}
	best := bestRanks(instances)
	for i, in := range instances {
		members[i].InService = slices.ContainsFunc(in.Names, func(s unit.ServiceName) bool { return in.Rank.Serves(best[s.Name]) })
		if !members[i].InService {
			members[i].Why = cmp.Or(in.Why, "it has no name; set Name= in [X-Cluster]")
		}
	}
	for name := range submitted {
		if !placed[name] {
			members = append(members, overlay.Member{Unit: name, Why: "it is on no machine of the network"})
		}
	}
	slices.SortStableFunc(members, func(a, b overlay.Member) int { return cmp.Compare(a.Unit, b.Unit) })
	return members, slices.DeleteFunc(instances, func(in netstatus.Instance) bool { return !in.Address.IsValid() })
}

// allProblems answers overlay.ProblemsCall.
func (h handlers) allProblems(p *status.Snapshot) (*overlay.Problems, error) {
	return &overlay.Problems{Problems: h.directory.problems(p)}, nil
}

// problems returns the recorded problems, and then the machines that the views leave without a key.
func (d *Directory) problems(p *status.Snapshot) []overlay.Problem {
	all := netstatus.NetworksOf(p).Problems()
	for _, n := range netstatus.NetworksOf(p).List() {
		for m := range registry.Under[registry.MachineID](p.View, registry.SubnetsOf(n)) {
			if _, keyless, _ := peerOf(p, site{n, m}, d.keyOwner(m)); keyless != "" {
				all = append(all, netstatus.NetworkProblem(n, "keyless "+string(m), "machine "+p.Called(m)+" is left out: "+keyless))
			}
		}
	}
	return all
}

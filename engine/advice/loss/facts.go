package loss

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
)

// Facts are what matters for a loss besides placement.
type Facts struct {
	// Candidates are the machines that are not dead, those first whose loss is most likely to matter.
	Candidates []registry.MachineID

	view    registry.View
	brake   float64
	names   map[registry.MachineID]string
	members int // of etcd; 0: it is external
	// These have only machines that work now.
	reachable, voters, engines, ingress machines
	images                              []image
	grantors                            map[user][]registry.MachineID

	datasets map[string]status.Dataset // by volume
	strict   []status.Dataset          // those with confirm=always
	unready  []status.Dataset          // those with a standby that is not ready
}

type machines map[registry.MachineID]bool

// left counts those that are not lost.
func (ms machines) left(lost []registry.MachineID) int {
	n := len(ms)
	for _, id := range lost {
		if ms[id] {
			n--
		}
	}
	return n
}

// endWith says that there are some, and that all are lost.
func (ms machines) endWith(lost []registry.MachineID) bool { return len(ms) > 0 && ms.left(lost) == 0 }

// image is a pushed image that is in use.
type image struct {
	name    string
	keepers machines
}

// Read gathers the facts. brake is the share of missing machines above which nothing moves.
func Read(p *status.Snapshot, brake float64) *Facts {
	f := &Facts{view: p.View, brake: brake, names: map[registry.MachineID]string{},
		reachable: machines{}, voters: machines{}, engines: machines{}, ingress: machines{}}
	addIf := func(ms machines, id registry.MachineID, is bool) {
		if is && p.Machine(id).Reachable() {
			ms[id] = true
		}
	}
	for _, m := range p.AllMachines(nil) {
		f.names[m.ID] = api.NameOfMachine(m.ID, m.Hostname)
		addIf(f.reachable, m.ID, true)
		addIf(f.voters, m.ID, m.Member && m.MemberFault == "")
		addIf(f.engines, m.ID, m.Gate != "")
		if m.Member {
			f.members++
		}
		if m.State != api.StateDead {
			f.Candidates = append(f.Candidates, m.ID)
		}
	}
	for _, id := range ingressstatus.Machines(p) {
		addIf(f.ingress, id, p.Machine(id).Record.GetFacts()[registry.FactProxyDown] == "")
	}
	records, _ := images.WithMachines(p.View)
	for _, r := range records {
		if !r.IsPushed() || r.UnusedUnixMs != 0 {
			continue
		}
		i := image{r.Describe(p).Name, machines{}}
		for _, id := range r.Machines() {
			addIf(i.keepers, id, r.Has(id))
		}
		f.images = append(f.images, i)
	}
	f.grantors = readGrantors(p)
	f.datasets = status.Datasets(p.View)
	f.strict = confirmingAlways(f.datasets)
	f.unready = withUnreadyStandby(f.datasets)
	f.sortCandidates()
	return f
}

func (f *Facts) sortCandidates() {
	weight := map[registry.MachineID]int{}
	for _, id := range f.Candidates {
		alone := []registry.MachineID{id}
		for range f.view.Range(registry.Prefix(registry.VolumeKey(id, ""))) {
			weight[id] = 1
			break
		}
		if f.voters[id] || f.ingress.endWith(alone) {
			weight[id] = 2
		}
	}
	slices.SortFunc(f.Candidates, func(a, b registry.MachineID) int {
		return cmp.Or(weight[b]-weight[a], cmp.Compare(f.names[a], f.names[b]), cmp.Compare(a, b))
	})
}

func (f *Facts) name(id registry.MachineID) api.MachineName {
	return api.MachineName{Machine: id, Hostname: cmp.Or(f.names[id], id.Short())}
}

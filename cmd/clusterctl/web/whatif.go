package web

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/status/overview"
)

type whatIfPage struct {
	Machines []api.Machine // to choose from
	Total    int
	Lost     *api.Machine // nil: none is chosen
	Loss     machinecalls.Loss
	Moves    []moveRow
	Stranded []api.WouldDefer
	Sites    []whatif.Site
	Volumes  []api.Volume
	// These count all; the tables may have fewer.
	Moving, Stuck, Dark, Unprotected int
}

type moveRow struct {
	api.Move
	Target string
}

func openWhatIf(v *visit) func() (page, error) {
	chosen, volumes := v.URL.Query().Get("lose"), watchVolumes(v)
	return func() (page, error) {
		lost, all, err := v.machine(chosen)
		if err != nil && (chosen != "" || all == nil) {
			return page{}, err
		}
		slices.SortStableFunc(all, func(a, b api.Machine) int { return cmp.Compare(a.Hostname, b.Hostname) })
		p := whatIfPage{Machines: all[:min(len(all), overview.MachinesMax)], Total: len(all)}
		if chosen == "" {
			return newPage("What if", "whatif.html", p), nil
		}
		ids := []registry.MachineID{lost.ID}
		prospect, err := v.client.Simulate(v.Context(), api.Scenario{Lose: ids})
		if err != nil {
			return page{}, err
		}
		p.Lost = &lost
		if p.Loss, err = whatif.AskLoss(v.Context(), v.client, ids); err != nil {
			return page{}, err
		}
		if p.Volumes, err = volumes(func(volume api.Volume) bool { return volume.Machine == lost.ID }); err != nil {
			return page{}, err
		}
		p.Sites, err = whatif.AskSites(v.Context(), v.client, p.Loss, prospect)
		p.count(prospect, output.NamesByID(all))
		return newPage("What if "+output.MachineName(lost)+" is lost", "whatif.html", p), err
	}
}

func (p *whatIfPage) count(prospect api.Prospect, names map[registry.MachineID]string) {
	for _, m := range prospect.Moves {
		if to := slices.IndexFunc(m.To, func(id registry.MachineID) bool { return !slices.Contains(m.From, id) }); to >= 0 {
			p.Moves = append(p.Moves, moveRow{m, names[m.To[to]]})
		}
	}
	p.Stranded = slices.DeleteFunc(prospect.Pending, func(u api.WouldDefer) bool { return u.Before })
	p.Moving, p.Stuck = len(p.Moves), len(p.Stranded)
	p.Moves, p.Stranded = p.Moves[:min(p.Moving, rowsMax)], p.Stranded[:min(p.Stuck, rowsMax)]
	for _, s := range p.Sites {
		if s.Dark {
			p.Dark++
		}
	}
	for _, volume := range p.Volumes {
		if successor(volume) == nil {
			p.Unprotected++
		}
	}
	p.Volumes = p.Volumes[:min(len(p.Volumes), rowsMax)]
}

// successor returns a standby copy that would take over by itself; nil if there is none.
func successor(v api.Volume) *api.Standby {
	if v.Replication != nil {
		if i := slices.IndexFunc(v.Replication.Standbys, func(s api.Standby) bool { return s.InSync }); i >= 0 {
			return &v.Replication.Standbys[i]
		}
	}
	return nil
}

// loss says what a copy lacks that is so far behind; nil: that is not known.
func loss(lag *time.Duration) string {
	switch {
	case lag == nil:
		return "its last writes"
	case *lag < whatif.NoLag:
		return "nothing at present"
	}
	return "the writes of the last " + span(*lag)
}

package whatif

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/registry/ingress"
)

// Site is a route that the loss of machines would affect.
type Site struct {
	Route string
	Dark  bool   // it would stay unreachable
	Text  string // continues a sentence that begins with the route
}

// PrintLoss prints what the loss of machines would mean besides the moves of units.
func PrintLoss(ctx context.Context, p *cli.Program, client *api.Client, machines []api.Machine, lost []registry.MachineID, prospect api.Prospect) error {
	if LosesQuorum(machines, lost) {
		p.Note("clusterctl: note: too few control machines would be left, so nothing would move until they are back, or until clusterd recover")
	}
	if p.IsSaved() {
		p.Note("clusterctl: note: the effect on sites is shown only for a live cluster")
		return nil
	}
	sites, err := AskSites(ctx, client, lost, prospect)
	for _, s := range sites {
		fmt.Fprintf(p.Stdout, "Site %s %s\n", s.Route, s.Text)
	}
	return err
}

// AskSites returns the routes that would suffer if machines were lost, with the given prospect.
func AskSites(ctx context.Context, client *api.Client, lost []registry.MachineID, prospect api.Prospect) ([]Site, error) {
	list, err := ingress.ListCall.Do(ctx, client, api.None{})
	if api.IDOf(err) == api.OlderClusterd || err == nil && !list.Enabled {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	state, err := ingress.ShowCall.Do(ctx, client, api.None{})
	return Sites(list.Routes, state, lost, prospect), err
}

// Sites judges the routes that are served now.
func Sites(routes []ingress.RouteState, entry ingress.State, lost []registry.MachineID, prospect api.Prospect) (sites []Site) {
	isLost := func(m ingress.Machine) bool { return slices.Contains(lost, m.Machine) }
	noEntry := !slices.ContainsFunc(entry.Machines, func(m ingress.Machine) bool { return !isLost(m) && !deploy.OutOfReach(m.State) })
	for _, r := range routes {
		survives := slices.ContainsFunc(r.Instances, func(i ingress.InstanceState) bool { return i.Ready && !slices.Contains(lost, i.Machine) })
		moves := slices.ContainsFunc(prospect.Moves, func(m api.Move) bool { return len(m.To) > 0 && slices.Contains(r.Units, m.Unit) })
		switch {
		case r.Ready == 0:
		case noEntry:
			sites = append(sites, Site{r.Name, true, "would go dark: no ingress machine would be left"})
		case !survives && !moves:
			sites = append(sites, Site{r.Name, true, "would go dark: its units would find no place"})
		case !survives:
			sites = append(sites, Site{r.Name, false, "would be away until its units have moved"})
		case slices.Contains(lost, entry.Holder.Machine):
			sites = append(sites, Site{r.Name, false, "would be away until the floating address has moved"})
		case entry.Holder.Machine == "" && slices.ContainsFunc(entry.Machines, isLost):
			sites = append(sites, Site{r.Name, false, "would be served, but not at the addresses of lost machines"})
		}
	}
	return sites
}

// LosesQuorum says whether too few control machines would be left to decide anything. A prospect
// assumes that there are enough.
func LosesQuorum(machines []api.Machine, lost []registry.MachineID) bool {
	members, left := 0, 0
	for _, m := range machines {
		if m.Member {
			members++
		}
		if m.Member && m.MemberFault == "" && !deploy.OutOfReach(m.State) && !slices.Contains(lost, m.ID) {
			left++
		}
	}
	return members > 0 && left <= members/2
}

package whatif

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
)

// Site is a route that the loss of machines would affect.
type Site struct {
	Route string
	Dark  bool   // it would stay unreachable
	Text  string // continues a sentence that begins with the route
}

// PrintSites prints what the loss of machines would mean for sites.
func PrintSites(ctx context.Context, p *cli.Program, client *api.Client, loss machinecalls.Loss, prospect api.Prospect) error {
	if p.IsSaved() {
		p.Note("clusterctl: note: the effect on sites is shown only for a live cluster")
		return nil
	}
	sites, err := AskSites(ctx, client, loss, prospect)
	for _, s := range sites {
		fmt.Fprintf(p.Stdout, "Site %s %s\n", s.Route, s.Text)
	}
	return err
}

// AskSites returns the routes that would suffer if machines were lost, with the given prospect.
func AskSites(ctx context.Context, client *api.Client, loss machinecalls.Loss, prospect api.Prospect) ([]Site, error) {
	list, err := rpc.Do(ctx, client, ingress.ListCall, api.None{})
	if err != nil || !list.Enabled {
		return nil, err
	}
	state, err := rpc.Do(ctx, client, ingress.ShowCall, api.None{})
	return Sites(list.Routes, state, loss, prospect), err
}

// Sites judges the routes that are served now.
func Sites(
	routes []ingress.RouteState, entry ingress.State, loss machinecalls.Loss, prospect api.Prospect,
) (sites []Site) {
	lost := output.Map(loss.Machines, func(m api.MachineName) registry.MachineID { return m.Machine })
	stops := map[unit.Name]bool{}
	for _, s := range loss.Stops {
		stops[s.Unit] = true
	}
	isLost := func(m ingress.Machine) bool { return slices.Contains(lost, m.Machine) }
	noEntry := !slices.ContainsFunc(entry.Machines, func(m ingress.Machine) bool { return !isLost(m) && !deploy.OutOfReach(m.State) })
	for _, r := range routes {
		survives := slices.ContainsFunc(r.Instances, func(i ingress.InstanceState) bool {
			return i.Ready && !stops[i.Unit] && !slices.Contains(lost, i.Machine)
		})
		moves := slices.ContainsFunc(prospect.Moves, func(m api.Move) bool { return len(m.To) > 0 && slices.Contains(r.Units, m.Unit) })
		pauses := func(p machinecalls.LossPause) bool { return slices.Contains(r.Datasets, p.Dataset) }
		switch {
		case r.Ready == 0:
		case noEntry:
			sites = append(sites, Site{r.Name, true, "would go dark: no ingress machine would be left"})
		case loss.Frozen && !survives:
			sites = append(sites, Site{r.Name, true, "would go dark: its units would stop"})
		case loss.Frozen && stops[unit.IngressAddress]:
			sites = append(sites, Site{r.Name, true, "would go dark: no machine would take the floating address"})
		case !survives && !moves:
			sites = append(sites, Site{r.Name, true, "would go dark: its units would find no place"})
		case slices.ContainsFunc(loss.Pauses, pauses):
			sites = append(sites, Site{r.Name, false, "would take no writes: no machine would be left for a standby"})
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

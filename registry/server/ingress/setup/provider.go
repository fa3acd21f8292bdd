package setup

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// providerOf returns nil if the record has none of these settings.
func providerOf(r *registry.Ingress) *floating.Provider {
	p := floating.Provider{Link: r.GetAddressLink(), Command: r.GetAddressCommand(), Secret: r.GetAddressSecret()}
	if p.IsZero() {
		return nil
	}
	return &p
}

// setProvider needs the record's new addresses. Without asked, the settings stay for as long as there is one.
func setProvider(r *registry.Ingress, p *status.Snapshot, asked *floating.Provider) error {
	if asked == nil && len(r.Addresses) > 0 {
		return nil
	}
	if asked == nil {
		asked = &floating.Provider{}
	}
	if err := floating.CheckLink(asked.Link); asked.Link != "" && err != nil {
		return api.BadRequest("--address-link=%q: %v", asked.Link, err)
	}
	if err := floating.CheckCommand(asked.Command); asked.Command != "" && err != nil {
		return api.BadRequest("--address-command: %v", err)
	}
	switch secret := p.Secrets.Record(asked.Secret); {
	case len(r.Addresses) == 0 && !asked.IsZero():
		return api.BadRequest("a link, a command and its secret are for a floating address; name one with --address")
	case asked.Secret == "":
	case asked.Command == "":
		return api.BadRequest("--address-secret is for a command; name one with --address-command, or clear it with --address-secret=")
	case secret == nil: // the text is not repeated, since it may be the token itself
		return api.BadRequest("--address-secret names no secret of the cluster; store the token first: clusterctl secret set NAME")
	}
	r.AddressLink, r.AddressCommand, r.AddressSecret = asked.Link, asked.Command, asked.Secret
	return nil
}

// providerLines are the settings as lines of [X-Cluster].
func providerLines(r *registry.Ingress) (lines string) {
	for _, line := range [][2]string{{"AddressLink", r.AddressLink}, {"AddressCommand", r.AddressCommand}, {"AddressSecret", r.AddressSecret}} {
		if line[1] != "" {
			lines += line[0] + "=" + line[1] + "\n"
		}
	}
	return lines
}

// describeProvider adds the results of the command.
func describeProvider(p *status.Snapshot, state *ingress.State) {
	if asked := state.Settings.Provider; asked == nil || asked.Command == "" {
		return
	}
	for _, m := range state.Machines {
		for _, f := range provider.Faults(p.Machine(m.Machine).Record) {
			if p.Machine(m.Machine).Reachable() {
				state.Warnings = append(state.Warnings, fmt.Sprintf("%[1]s %[2]s; on %[1]s: %[3]s", m.Hostname, f.What, f.Fix))
			}
		}
	}
	results := provider.ResultsOf(p.Machine(state.Holder.Machine).Record)
	state.Unconfirmed = slices.ContainsFunc(state.Settings.Addresses, func(a netip.Prefix) bool {
		return !slices.Contains(results, provider.Result{Address: a.Addr()})
	})
}

// unableToHold gives a reason for each ingress machine that can't have the addresses of a provider.
func unableToHold(p *status.Snapshot, state *ingress.State) (reasons []string) {
	asked := state.Settings.Provider
	if asked == nil {
		return nil
	}
	for _, m := range state.Machines {
		if asked.Link != "" && !provider.LinksOf(p.Machine(m.Machine).Record).Has(asked.Link) {
			reasons = append(reasons, m.Hostname+" has no link "+asked.Link)
		}
	}
	return reasons
}

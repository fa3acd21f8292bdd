package pathtest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/reach"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// results are the facts that one measurement has found.
type results struct {
	order        Order
	alone        bool // the cluster has no other machine
	portsTried   bool
	closed       []firewall.Port
	lostOnTheWay []firewall.Port // those of them whose packets did not reach this machine
	atAnnounced  []string        // ports of containers, at an address that NAT translates
	paths        []path
	published    []string // ports of containers
	unplugged    []string // cables of containers
	untried      []string

	input, forward  firewall.Filters // for IPv4
	portFilters     firewall.Filters // for the family of the machine's address
	rulesErr        error
	deniesByDefault bool
}

func (r *results) skip(what string, why error) {
	if why != nil {
		r.untried = append(r.untried, fmt.Sprintf("%s: %v", what, why))
	}
}

// report puts the results in words. It does no I/O. Deployers see the faults, so these name no
// unit and no network.
func (r results) report() reach.Report {
	out := reach.Report{Untried: r.untried, Containers: len(r.paths) > 0, DeniesByDefault: r.deniesByDefault}
	if r.hasWrongAddress() {
		out.Faults = append(out.Faults, r.wrongAddress())
	} else if r.portsTried {
		r.reportPorts(&out)
	}
	r.reportInternet(&out)
	if len(r.unplugged) > 0 {
		out.Faults = append(out.Faults, api.PathFault{Kind: "unplugged", What: "another program has taken containers off their bridge: " + phrase.SomeOf(r.unplugged),
			Fix: "make the network manager ignore the links " + network.CablePrefix + "*, and restart the containers"})
	} else {
		r.reportPaths(&out, toNames, func(links []string) string { return r.input.AdmitNames(links, network.NamesFar.String()) })
		r.reportPaths(&out, toMachines, r.forward.Forward)
	}
	if surprising := len(r.input) > 0 || r.order.isPublic(); surprising && len(r.published) > 0 {
		how := "are open at the public address " + r.order.Address.String()
		if len(r.input) > 0 {
			how = fmt.Sprintf("bypass the rules of %s for incoming connections", r.input[0].Program)
		}
		out.Warnings = append(out.Warnings, api.PathFault{Kind: "published",
			What: fmt.Sprintf("published ports %s: %s", how, phrase.SomeOf(r.published)),
			Fix:  "unless a port is for everybody, publish it on one address, as in 127.0.0.1:5432:5432, or not at all"})
	}
	return out
}

func (r results) reportPorts(out *reach.Report) {
	for _, group := range []struct {
		kind, callers string
		ports         []firewall.Port
		needed        bool
	}{
		{"cluster", "other machines", r.order.Cluster, !r.alone},
		{reach.KindIngress, "visitors of the ingress", r.order.Ingress, true},
		{kindTCP, "callers of TCP routes", r.order.PublicTCP, true},
		{kindTCP, "callers of TCP routes", r.order.GuardedTCP, false},
		{reach.KindBackends, "the proxies of other machines", r.order.Backends, true},
	} {
		closed := slices.DeleteFunc(slices.Clone(group.ports), func(p firewall.Port) bool { return !slices.Contains(r.closed, p) })
		f := api.PathFault{Kind: group.kind, What: group.callers + " can't reach " + portList(closed), Fix: r.fixFor(closed)}
		if group.kind == "cluster" && r.allClosed() {
			f.Kind, f.What = reach.KindIncoming, acceptsNone+": "+f.What
			if r.closedOutside(closed) { // also the ports that it will need later
				f.Fix += "; by default, a cluster uses " + portList(firewall.Cluster().Ports)
			}
		}
		if slices.Contains(closed, firewall.Port{Number: ingress.DivertedPort, Protocol: "tcp"}) {
			f.What += fmt.Sprintf(" (%d gets the calls to the floating address's login port)", ingress.DivertedPort)
		}
		switch {
		case len(group.ports) == 0:
		case len(closed) == 0 && r.alone:
			out.Passed = append(out.Passed, "this machine's own firewall admits "+portList(group.ports))
		case len(closed) == 0:
			out.Passed = append(out.Passed, "another machine reaches "+portList(group.ports))
		case group.needed:
			out.Faults = append(out.Faults, f)
		case group.kind == kindTCP:
			f.What += ", unless the firewall admits just the addresses of allow="
			out.Warnings = append(out.Warnings, f)
		default:
			f.What += ", so none can join"
			out.Warnings = append(out.Warnings, f)
		}
	}
}

// kindTCP is the fault of an ingress machine on which the port of a TCP route is closed.
const kindTCP = "tcp-routes"

func portList(ports []firewall.Port) string {
	var words []string
	for _, p := range ports {
		words = append(words, p.String())
	}
	return strings.Join(words, ", ")
}

func (r results) reportPaths(out *reach.Report, to destination, fix func(links []string) string) {
	links := map[verdict][]string{}
	for _, p := range r.paths {
		if link := lastingName(p.link); p.to == to && !slices.Contains(links[p.verdict], link) {
			links[p.verdict] = append(links[p.verdict], link)
		}
	}
	slices.Sort(links[blocked])
	switch {
	case links[blocked] != nil:
		out.Faults = append(out.Faults, api.PathFault{Kind: to.kind, What: "containers can't reach " + to.words,
			Fix: r.orElse(fix(links[blocked]), "nsrun-network repair --run "+network.RunDir)})
	case links[unknown] != nil:
		out.Untried = append(out.Untried, "from containers to "+to.words+": the machine itself got no answer, or the container has ended")
	case links[open] != nil:
		out.Passed = append(out.Passed, "containers reach "+to.words)
	}
}

// orElse returns command, or advice for a machine on which no firewall was found.
func (r results) orElse(command, advice string) string {
	if r.rulesErr != nil {
		advice = fmt.Sprintf("check this machine's firewall (%v), or %s", r.rulesErr, advice)
	}
	return cmp.Or(command, advice)
}

// lastingName returns the pattern that also covers the bridges of later networks.
func lastingName(link string) string {
	for _, prefix := range []string{network.OverlayLinkPrefix, "nsr"} {
		if strings.HasPrefix(link, prefix) {
			return prefix + "+"
		}
	}
	return link
}

package reports

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/records"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Summary is the reports of all ingress machines.
type Summary struct {
	// Problems are those of machines. They are warnings; a site that no machine serves is an outage.
	Problems []ingress.Problem
	// Dead is as in [ingress.Problems].
	Dead []ingress.Machine

	serving  int // machines that serve, as far as is known
	failures map[string][]report
}

// report is the failure of a route on one machine.
type report struct {
	ingress.Failure
	host string
}

// Read needs a snapshot of the whole cluster, with an enabled ingress.
func Read(p *status.Snapshot) *Summary {
	s := &Summary{failures: map[string][]report{}}
	isFloating := len(registry.Lookup[registry.Ingress](p.View, registry.IngressKey).GetAddresses()) > 0
	for _, id := range ingressstatus.Machines(p) {
		m := p.Machine(id)
		host := p.Called(id)
		switch fault := ingress.FaultOf(m.Record); {
		case p.IsLost(id) && isFloating:
		case p.IsLost(id):
			s.addDead(api.MachineName{Machine: id, Hostname: host}, records.OfMachine(m.Record))
		case !m.Reachable(): // a proxy needs no clusterd
			s.serving++
		case fault != "":
			s.addProblem("down", host, "serves no visitors: "+fault.Explain(host))
		default:
			s.serving++
			s.addFailures(host, m.Record)
		}
	}
	return s
}

func (s *Summary) addDead(name api.MachineName, addresses []netip.Addr) {
	if len(addresses) > 0 {
		s.Dead = append(s.Dead, ingress.Machine{MachineName: name, State: api.StateDead, Addresses: addresses})
	}
}

func (s *Summary) addProblem(kind, host, sentence string) {
	text, fix, _ := strings.Cut(sentence, "; ")
	kind = ingress.ProblemIngress + " " + kind
	s.Problems = append(s.Problems, ingress.Problem{Kind: kind, About: "ingress on " + host, Text: text, Fix: fix})
}

func (s *Summary) addFailures(host string, m *registry.Machine) {
	failures, err := ingress.FailuresOf(m)
	if err != nil || failures.HasMore {
		s.addProblem("unlisted", host, "has failing routes that are not listed; repair the listed ones first")
	}
	for _, f := range failures.Routes {
		s.failures[f.Route] = append(s.failures[f.Route], report{f.Failure, host})
	}
}

// AddOutages completes the troubled sites of some routes, and adds the sites whose units look sound.
// Reports about other routes are left out: those are gone, or hidden from the caller.
func (s *Summary) AddOutages(sites []ingress.Site, routes []ingress.RouteState) []ingress.Site {
	index := map[string]int{}
	for i, site := range sites {
		index[site.Name] = i
	}
	for _, r := range routes {
		outage := withPause(s.outageOf(r), r)
		i, isListed := index[r.Name]
		switch {
		case outage.Cause == "", r.Unserved:
		case isListed:
			sites[i].Outage = outage
		default:
			sites = append(sites, ingress.Site{Name: r.Name, Set: r.Set, Why: r.Problem, Outage: outage})
		}
	}
	return sites
}

// withPause explains failing writes. A pause that lasts is an outage even before a visitor has met it.
func withPause(outage ingress.Outage, r ingress.RouteState) ingress.Outage {
	paused := ingress.Failure{Cause: ingress.CauseConfirm}
	if r.PauseLasts && outage.Weight() < paused.Weight() {
		outage = ingress.Outage{Failure: paused, Through: "the ingress", Everywhere: true}
	}
	if outage.Cause == ingress.CauseConfirm {
		outage.Pause = r.Pause
	}
	return outage
}

func (s *Summary) outageOf(r ingress.RouteState) (outage ingress.Outage) {
	if s.serving == 0 {
		return ingress.Outage{Failure: ingress.Failure{Cause: ingress.CauseNoProxy}, Everywhere: true}
	}
	var hosts []string
	for _, seen := range s.failures[r.Name] {
		if isOutdated := seen.Cause == ingress.CauseNoInstance && !seen.Partial && r.Ready > 0; isOutdated {
			continue
		}
		hosts = append(hosts, seen.host)
		if seen.Weight() > outage.Weight() {
			outage.Failure = seen.Failure
		}
	}
	if len(hosts) == 0 || len(r.Units) == 0 {
		return ingress.Outage{}
	}
	slices.Sort(hosts)
	outage.Through = phrase.SomeOf(hosts)
	outage.Everywhere = len(hosts) >= s.serving
	outage.Unit = r.Units[0]
	if len(r.Instances) > 0 { // the first unit may be stopped
		outage.Unit = r.Instances[0].Unit
	}
	return outage
}

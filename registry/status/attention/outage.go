package attention

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// ofVisitedSite is ofSite, corrected by what the proxies see. A unit that explains the outage
// remains its cause, since it leads to the better advice.
func ofVisitedSite(site ingress.Site, known problemIndex, now time.Time) (Problem, bool) {
	p, ok := ofSite(site, known, now)
	isExplained := ok && !p.Undecided
	if isExplained {
		return p, ok
	}
	if site.Outage.Cause == "" || isStopped(site) {
		return ofIdleSite(p, site, known, now), ok
	}
	state := stateOf(site.Outage)
	if state == takesNoWrites && route.Host(site.Name).IsTCP() { // its reads wait, too
		state = isDown
	}
	seen, next := DescribeOutage(site)
	p.What = state + seen
	p.Next = strings.Map(phrase.Printable, next)
	p.Kind = state
	p.Code = codeOfSite(state)
	p.Doubtful = site.Outage.Doubtful
	p.Undecided = p.Doubtful
	p.Bad = !p.Doubtful
	p.Outage = !p.Doubtful
	if p.Doubtful {
		p.What += "; the requests may be at fault"
	}
	return p, true
}

// takesNoWrites is the state of a site whose reads go on.
const takesNoWrites = "takes no writes: "

// partlyDown is the state of a site that fails at a high rate. It has no verb, since it may be said of several.
const partlyDown = "partly down: "

// stateOf is cautious about a fault that may be one machine's own. The other machines may serve
// the site, or only have no visitors.
func stateOf(o ingress.Outage) string {
	if o.Pause != "" {
		return takesNoWrites
	}
	if o.Partial {
		return partlyDown
	}
	isLocal := slices.Contains([]ingress.Cause{
		ingress.CauseUnreachable, ingress.CauseOldRoutes,
		ingress.CausePortTaken, ingress.CauseLoginPort, ingress.CauseNotDiverted,
	}, o.Cause)
	if o.Unproven || isLocal && !o.Everywhere {
		return mayBeDown
	}
	return isDown
}

// DescribeOutage says what the proxies see, and the command to begin with.
func DescribeOutage(site ingress.Site) (what, next string) {
	o := site.Outage
	if o.Pause != "" {
		what, next, _ = strings.Cut(strings.Map(phrase.Printable, o.Pause), "; ")
		return what, next
	}
	name := shortName(o.Unit)
	fails := "every request through " + o.Through + " fails"
	writesFail := "every write through " + o.Through + " fails"
	if route.Host(site.Name).IsTCP() {
		fails = "every connection through " + o.Through + " fails"
		writesFail = fails
	}
	if o.Partial {
		fails = "many requests through " + o.Through + " fail"
		writesFail = "many writes through " + o.Through + " fail"
	}
	if o.OnlyWrites {
		fails = writesFail
	}
	journal := "clusterctl journal " + name
	show := "clusterctl ingress show"
	volumes := "clusterctl volume list"
	switch o.Cause {
	case ingress.CauseNoProxy:
		return "no ingress machine serves", show
	case ingress.CauseConfirm:
		if o.Partial {
			return writesFail + ": its replication is not confirmed in time", volumes
		}
		return writesFail + ": its replication is not confirmed", volumes
	case ingress.CauseNoInstance:
		return fails + ": no instance is ready" + whyNoInstance(site), "clusterctl status " + name
	case ingress.CauseOldRoutes:
		return fails + ": the proxy hears no control machine, and has old routes", show
	case ingress.CauseUnreachable:
		return fails + ": the proxy can't reach " + name, "check the network and the firewalls; for the addresses, see clusterctl routes --output json"
	case ingress.CauseRefused:
		return fails + ": connections to " + name + " are refused", journal
	case ingress.CauseTimeout:
		return fails + ": " + name + " does not answer", journal
	case ingress.CauseBadAnswer:
		return fails + ": " + name + " gives no valid answer", journal
	case ingress.CauseStatus:
		return fmt.Sprintf("%s: %s answers with status %d", fails, name, o.Status), journal
	case ingress.CausePortTaken:
		return "another program has its port on " + o.Through, "stop it (ss -ltnp names it), or give the route another port"
	case ingress.CauseLoginPort:
		return "administrators log in to " + o.Through + " at its port",
			"give the route another port, or add a floating address with clusterctl ingress enable --address ADDRESS"
	case ingress.CauseNotDiverted:
		return "its callers reach the sshd of " + o.Through + ", since a NAT rule is missing",
			"see journalctl -u clusterd-ingress-divert there"
	case ingress.CauseAuth:
		return fails + ": the service of auth= gives no valid answer", "check that service; see clusterctl routes"
	}
	return fails, journal // a cause of a later release
}

// whyNoInstance tells a slow start from a fault, as far as the units show that.
func whyNoInstance(site ingress.Site) string {
	why, _, _ := strings.Cut(site.Why, "; ")
	if why == "" {
		return ""
	}
	return " (" + strings.Map(phrase.Printable, why) + ")"
}

// nameDeadRecords adds to the problems of dead ingress machines which DNS records now fail.
func nameDeadRecords(all []Problem, dead []ingress.Machine) {
	addresses := map[registry.MachineID][]string{}
	for _, m := range dead {
		for _, address := range m.Addresses {
			addresses[m.Machine] = append(addresses[m.Machine], address.String())
		}
	}
	for i, p := range all {
		if own := addresses[p.Machine]; own != nil && p.Absent && !p.Undecided {
			all[i].What += "; DNS records with " + strings.Join(own, " or ") + " lead visitors to it"
		}
	}
}

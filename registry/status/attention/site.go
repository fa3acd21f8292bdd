package attention

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// The words with which the problem of a site begins.
const (
	isDown    = "is down: "
	mayBeDown = "may be down: " // it answers, and may work without the unit that it lacks
)

// ofSite says what the visitors of a site notice, and why; false if they notice nothing. known are the
// cluster's other problems. The result is Undecided while the site is stopped, or starts after a change.
func ofSite(site ingress.Site, known problemIndex, now time.Time) (Problem, bool) {
	p := Problem{About: site.Name, Subject: "site " + site.Name, Outage: true}
	down := func(state string, fault Problem) (Problem, bool) {
		p.Bad, p.Undecided = true, false
		if machine := known.bySubject[fault.Cause]; machine.isReboot() {
			fault, p.Bad = Problem{What: machine.About + " " + machine.What, Next: machine.Next}, false
		}
		p.What, p.Kind, p.Next = state+fault.What, state+fault.Kind, strings.Map(phrase.Printable, fault.Next)
		p.Code = codeOfSite(state)
		p.extent = extentOfSite(site)
		return p, true
	}
	server := slices.IndexFunc(site.Lacks, isLaunchedServer)
	if isStopped(site) {
		p.Undecided = true
		return p, true
	}
	if fault, isFault := proxyFault(site); isFault {
		return down(isDown, fault)
	}
	for _, l := range site.Lacks {
		isOptional := l.Role == ingress.RoleDependency || l.Role == ingress.RoleNeighbour
		fault, isFault := faultOf(l, known, now)
		switch {
		case isFault && isOptional && site.Why == "":
			if site.Outage.Cause != "" {
				seen, _ := DescribeOutage(site)
				fault.What += "; " + seen
				return down(stateOf(site.Outage), fault)
			}
			return down(mayBeDown, fault)
		case isFault:
			return down(isDown, fault)
		case isLaunched(l), !isOptional:
			p.Undecided = true
		}
	}
	if server < 0 {
		return p, p.Undecided
	}
	u := site.Lacks[server].Unit
	why, fix, _ := strings.Cut(site.Why, "; ")
	if isDeploying := !site.HasFix || len(u.States) == 0; isDeploying && now.Sub(u.Changed) < progressMax {
		return p, true
	}
	return down(isDown, Problem{What: why, Next: cmp.Or(fix, "clusterctl status "+shortName(u.Name))})
}

// proxyFault says why no machine takes a site's requests; false if one does.
func proxyFault(site ingress.Site) (Problem, bool) {
	const choose = "choose other machines: clusterctl ingress enable --machines MACHINES"
	m := site.DeadProxy
	if m.Machine == "" {
		return Problem{What: "no machine runs the ingress", Next: choose, Kind: "no proxy"}, site.NoProxy
	}
	host := api.NameOfMachine(m.Machine, m.Hostname)
	return Problem{What: host + " is dead, and no other machine runs the ingress", Next: "bring " + host + " back, or " + choose, Cause: machineSubject(m.Machine)}, true
}

func isLaunched(l ingress.Lack) bool { return l.Unit.Target == api.TargetLaunched }

func isLaunchedServer(l ingress.Lack) bool { return l.Role == ingress.RoleServer && isLaunched(l) }

func isStopped(site ingress.Site) bool {
	return site.Template != "" || site.Why != "" && !slices.ContainsFunc(site.Lacks, isLaunchedServer)
}

// faultOf says in What why a unit doesn't serve its site; false if it is only stopped or starting. A
// database that starts without a recent change counts.
func faultOf(l ingress.Lack, known problemIndex, now time.Time) (Problem, bool) {
	u := l.Unit
	own, troubled := OfUnit(u, now)
	volume, hasVolumeFault := known.volumeFaults[u.Name]
	var fault Problem
	switch at, isStranded := strandedOn(u); {
	case isStranded:
		host := at.Called()
		name := shortName(u.Name)
		fault.What, fault.Next = host+" is dead, and ran "+name, "bring "+host+" back, or see what else helps: clusterctl explain "+name
		fault.Cause = machineSubject(at.Machine)
		if hasVolumeFault || isBoundByData(u) {
			fault.What = host + " is dead, and has its data"
		}
	case hasVolumeFault:
		fault.What = volume.About + " " + volume.What
	case troubled && !own.Undecided && (own.Bad || own.Kind == kindRun):
		fault.What, fault.Next = own.About+" "+own.What, own.Next
	case l.Role == ingress.RoleDatabase && isLaunched(l) && now.Sub(u.Changed) >= progressMax:
		fault.What, fault.Next = shortName(u.Name)+" is not ready", "clusterctl status "+shortName(u.Name)
	default:
		return fault, false
	}
	if hasVolumeFault { // a new remedy is worth a new message
		fault.Next, fault.Kind = volume.Next, volume.Subject
	}
	return fault, true
}

// ruleData is the engine's rule that keeps a unit with its volumes.
const ruleData = "data"

func isBoundByData(u api.Unit) bool {
	return u.Pending != nil && slices.ContainsFunc(u.Pending.Refusals, func(r api.Refusal) bool { return r.Rule == ruleData })
}

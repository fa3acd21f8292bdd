package attention

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// ofIdleSite completes the Undecided problem of a site that serves nobody without any fault: it was stopped,
// or it is starting. What stays empty if that is not worth a line in status.
func ofIdleSite(p Problem, site ingress.Site, known problemIndex, now time.Time) Problem {
	isStoppedDatabase := func(l ingress.Lack) bool { return l.Role == ingress.RoleDatabase && isAtRest(l) }
	database := slices.IndexFunc(site.Lacks, isStoppedDatabase)
	server := slices.IndexFunc(site.Lacks, isLaunchedServer)
	switch {
	case site.Template != "":
		name := shortName(site.Template)
		return stoppedSite(p, "is stopped: "+name+" has no instances", "clusterctl scale "+name+" 1")
	case site.Stopped != "":
		name := shortName(site.Stopped)
		return stoppedSite(p, "is stopped: "+name+" is not started", "clusterctl start "+name)
	case database >= 0:
		name := shortName(site.Lacks[database].Unit.Name)
		return stoppedSite(p, mayBeDown+name+" is stopped", "clusterctl start "+name)
	case server >= 0:
		u := site.Lacks[server].Unit
		if _, isListed := known.bySubject[unitSubject(u.Name)]; isListed || now.Sub(u.Changed) <= quickStartMax {
			return p
		}
		why, _, _ := strings.Cut(site.Why, "; ")
		p.Code = CodeSiteStarting
		p.What = "is starting: " + strings.Map(phrase.Printable, why)
		p.Next = "wait for it; see clusterctl status " + shortName(u.Name)
		p.Outage = false
	}
	return p
}

// isAtRest says that a unit is not meant to run. One that another unit has started may only be restarting.
func isAtRest(l ingress.Lack) bool {
	isBusy := func(s api.UnitState) bool { return s.Active != "inactive" }
	return !isLaunched(l) && l.Unit.Target != api.TargetGone && !slices.ContainsFunc(l.Unit.States, isBusy)
}

func stoppedSite(p Problem, what, command string) Problem {
	p.Code = CodeSiteStopped
	p.What = what
	p.Next = "to serve it again: " + command
	p.Stopped = true
	p.Outage = false
	return p
}

// stoppedVerdict sums up a cluster that has no other finding than stopped sites.
func stoppedVerdict(sites int) string {
	if sites == 1 {
		return "1 site is stopped"
	}
	return fmt.Sprintf("%d sites are stopped", sites)
}

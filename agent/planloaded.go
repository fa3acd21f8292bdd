package agent

import "maps"

// A unit that is only loaded may run all the same: a socket, a path, a timer or a dependency has started it.
// A new version must reach that process too, and must not leave it stopped, unless its next caller starts it.
// A job is the exception: its run goes on, and the next one gets the new version.

// Starters says how the other units of the machine start a service.
type Starters struct {
	// Pulled says that a unit which runs, or is to run, wants or requires it.
	Pulled bool
	// OnEvent says that a timer or a path unit starts it, and would not do so again until its next event.
	OnEvent bool
	// AtAnyTime says that a socket or a path unit can start it between any two steps.
	AtAnyTime bool
}

func (p *planner) loaded() {
	const check = "the loaded unit must match its file"
	switch why := p.whyOutdated(); {
	case p.has.File == "":
		p.rewrite("it is new here")
		p.add(Check, check)
	case why != "":
		p.rewrite(why)
		p.add(Check, check)
		p.stopWoken()
		p.reopenSocket()
		p.resume(why)
	case p.leavesRunning():
		p.add(Check, check)
		p.renewSecrets()
	default:
		if p.has.toStop() {
			p.add(Stop, "it should be loaded, not running")
		}
		p.add(Check, check)
	}
}

// whyOutdated says why a loaded unit has to be written again; empty if it does not.
func (p *planner) whyOutdated() string {
	needsDropIn := p.cuts() && !p.has.Job || p.hasOtherSecretNames()
	switch {
	case p.has.File != p.want.File:
		return "its file changed"
	case p.has.OtherImages && !p.onlySecrets(): // a timer starts it as it is written
		return "its image changed"
	case p.hasNewSecrets() && p.has.StaleDropIn && needsDropIn:
		return "its secrets changed, and its drop-in is out of date"
	}
	return ""
}

func (p *planner) hasOtherSecretNames() bool {
	anyRevision := func(string, string) bool { return true }
	return !maps.EqualFunc(p.want.Secrets.ByName(), p.has.Secrets.ByName(), anyRevision)
}

// leavesRunning says that a generation with the same file is no order to stop.
func (p *planner) leavesRunning() bool {
	isNoStop := p.want.SparesRun || p.has.Begun == p.want.Generation
	return p.onlySecrets() || isNoStop && p.has.WasLoaded && p.has.Asked == 0
}

// isStop says that an operator has stopped the unit. A deployment with --interrupt doesn't spare runs
// either, but brings a new file for a unit that was only loaded before, too.
func (p *planner) isStop() bool {
	isDeployment := p.has.WasLoaded && p.has.File != p.want.File
	return !p.want.SparesRun && p.has.Begun != p.want.Generation && !isDeployment
}

// resume starts a loaded service whose starter still needs it, after the plan or its last version has ended it.
func (p *planner) resume(why string) {
	wasCut := p.cuts() || p.has.Cut
	isMissed := p.has.Pulled && (wasCut || p.has.Active == "failed") || p.has.OnEvent && wasCut
	isJob := p.has.Job || p.needs.IsJob
	if isMissed && !isJob && !p.isStop() {
		p.add(Start, why+", and another unit had started it")
	}
}

// renewSecrets gives new secrets to a loaded service. systemd reads credentials only at a start.
func (p *planner) renewSecrets() {
	const why = "its secrets changed"
	switch {
	case p.has.Job:
	case !p.hasNewSecrets():
		if p.has.Cut {
			p.stopWoken()
			p.resume("its change was interrupted")
		}
	case !p.cuts():
		if p.has.Active == "failed" {
			p.add(ResetFailed, why)
		}
		p.stopWoken()
		p.reopenSocket()
		p.resume(why)
	case p.onlySecrets() && p.has.Active == "active" && p.has.Reloads:
		p.add(Reload, why)
	case p.has.StopsFirst:
		p.add(Stop, why).Cuts = true
		p.add(Start, why)
	default:
		p.add(Restart, why)
	}
}

package steps

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Steps overlap, so that their settle times don't add up. This file says how far a step has to be
// for a later one to begin.

// Pace is what decides how early a unit, and those after it, may begin.
type Pace struct {
	Trusted bool // all its copies work, and may be counted on before they have settled
	Tried   bool // that is so of one copy with the present record, or of its stand-in
	Spare   bool // it serves on while it tries a version: it has several copies, or gets a stand-in
	Down    bool // one of its copies does not serve
	Job     bool // it is one with the release's text
	NewText bool // that text restarts it
	Known   bool // it has that text, which has settled before
	// ReplicaOf is the compose service whose replicas are separate units; empty: none.
	ReplicaOf unit.Name
}

// service is the same for units that serve in place of each other.
func (m *Member) service() unit.Name { return cmp.Or(m.ReplicaOf, rolling.FamilyOf(m.Name)) }

// ranBefore says that the release finds the unit launched, and leaves it so.
func (m *Member) ranBefore() bool {
	return m.Before.GetTarget() == registry.Target_LAUNCHED && m.Want.GetTarget() == registry.Target_LAUNCHED
}

// isUpdating says that the release has given a service a version that has yet to settle.
func (r *Release) isUpdating(m *Member) bool {
	return r.at(m, registry.ReleaseStage_STAGE_TAKEN) && rolling.PhaseOf(m.Record) == rolling.Forward && !m.Job
}

// needs returns how far the earlier steps have to be for a step to begin.
func (p *pass) needs(s *Step) progress {
	if s.Database != "" { // its units fail until they have had their turn
		return settling
	}
	instances, spare := 0, false
	for _, m := range s.Members {
		proven, follows := p.proven[m.service()]
		awaitsFirstReplica := follows && !proven && m.ranBefore()
		if m.Job || awaitsFirstReplica { // a job's work can't be undone
			return passed
		}
		// Copies that are down take a version together, untried. If they went down with an earlier
		// unit's restart, its settle time lets them recover.
		if p.shaken[m.service()] {
			return passed
		}
		if m.ranBefore() && m.Trusted && !follows {
			instances, spare = instances+1, spare || m.Spare
		}
	}
	addsUnit := slices.ContainsFunc(s.Members, func(m *Member) bool { return !m.ranBefore() && !m.Name.IsTemplate() })
	if !addsUnit && (spare || instances > 1) {
		return onTrial
	}
	return settling
}

// shakenServices returns the services with a copy that is down before its turn.
func (r *Release) shakenServices() map[unit.Name]bool {
	shaken := map[unit.Name]bool{}
	for _, s := range r.Steps {
		for _, m := range s.Members {
			if m.Down && !r.at(m, registry.ReleaseStage_STAGE_TAKEN) {
				shaken[m.service()] = true
			}
		}
	}
	return shaken
}

// hold keeps a step's rollouts at their first copy while earlier units are being updated. While those
// only settle, it does so for one settle time, which delays only copies that are down: a program
// may notice late that its database has restarted.
func (p *pass) hold(s *Step, before reach, hasTurn bool) {
	if s.Database != "" {
		return
	}
	if !before.mixed && before.healthy != settling || p.followsReplica(s) { // replicas may share a rollout, which would wait for itself
		return
	}
	for _, m := range s.Members {
		begins := hasTurn && m.ranBefore() && !p.at(m, registry.ReleaseStage_STAGE_TAKEN) // its rollout decides before the next look
		goesOn := p.hasRollout(m) && (before.mixed || !p.over(time.UnixMilli(m.Record.ChangedUnixMs), m.Settle))
		if begins || goesOn {
			p.Held = append(p.Held, m.Name)
		}
	}
}

// offers returns how far a unit is for the steps after it. tried says that a copy in its step works
// with the new version.
func (p *pass) offers(m *Member, own progress, tried bool) progress {
	crashed := m.Told && m.Restarts > 0
	mayBeUsed := m.State == Healthy && (m.Trusted || p.isDatabase(m))
	switch {
	case own != working || !p.isUpdating(m) || crashed, m.Doubted:
	case mayBeUsed && p.over(m.Since, registry.DiesAtOnce), p.isBack(m):
		return settling
	case tried && m.State <= Busy:
		return onTrial
	}
	return own
}

// isDatabase says that the units of a later step share a new secret with a member.
func (r *Release) isDatabase(m *Member) bool {
	return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Database == string(m.Name) })
}

// listensLate says that all units of a step have the new version, and that one has run for its settle time
// without listening. It may be waiting for a later unit, so the step then delays only the end of the release.
func (p *pass) listensLate(s *Step) (isLate bool) {
	for _, m := range s.Members {
		switch {
		case !m.Told, m.State > Busy, !p.at(m, registry.ReleaseStage_STAGE_TAKEN):
			return false
		case m.AwaitsListener && p.over(m.Since, m.Settle):
			isLate = true
		}
	}
	return isLate
}

// noteReplica remembers a service whose further replicas may be in later steps. Instances of a
// template are apart because their texts differ, so one proves nothing about the next.
func (p *pass) noteReplica(m *Member, own progress) {
	if !m.ranBefore() {
		return
	}
	settled := own == passed && p.at(m, registry.ReleaseStage_STAGE_TAKEN) && m.State == Healthy
	proves := m.ReplicaOf != "" && m.NewText && m.Trusted
	isProof := settled && proves || p.isBack(m)
	p.proven[m.service()] = p.proven[m.service()] || isProof
}

// isBack says that a unit serves again with a version that has settled before.
func (p *pass) isBack(m *Member) bool {
	serves := m.State == Healthy && m.Restarts == 0 && !m.Doubted
	isTaken := m.Known && p.at(m, registry.ReleaseStage_STAGE_TAKEN)
	return isTaken && serves && p.over(m.Since, rolling.KnownLead)
}

// followsReplica says that an earlier step has a replica of one of this step's units.
func (p *pass) followsReplica(s *Step) bool {
	return slices.ContainsFunc(s.Members, func(m *Member) bool {
		_, follows := p.proven[m.service()]
		return follows
	})
}

// hasRollout is isUpdating, also for the version of a superseded release.
func (r *Release) hasRollout(m *Member) bool {
	return r.isUpdating(m) || m.Inherited && rolling.PhaseOf(m.Record) == rolling.Forward
}

// updating returns the units whose rollouts the release may hold.
func (r *Release) updating() (names []unit.Name) {
	for _, s := range r.Steps {
		for _, m := range s.Members {
			if r.hasRollout(m) {
				names = append(names, m.Name)
			}
		}
	}
	return names
}

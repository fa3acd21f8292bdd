package deploy

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Units returns all that the set has after the plan.
func (p Plan) Units() (units []api.ReleaseUnit) {
	for _, s := range p {
		if s.Action != Remove {
			units = append(units, api.ReleaseUnit{Name: s.Name, File: s.Hash, Start: s.starts, Again: s.again, Follows: s.follows})
		}
	}
	return units
}

// Basis identifies the state that the plan was made from, given the ID of the set's latest release.
func (p Plan) Basis(latest string) string {
	generations := map[unit.Name]uint64{}
	for _, s := range p {
		if s.generation != 0 {
			generations[s.Name] = s.generation
		}
	}
	return api.Basis(latest, generations)
}

// Admit reports whether the goal's unit has had its turn in the goal's release, and then sets the
// generation that is waited for. Without a release there are no turns.
func (g *Goal) Admit(u api.Unit) bool {
	switch {
	case g.Release == "" || g.Generation != 0:
		return true
	case g.Verb == VerbDestroy:
		if u.Target == api.TargetGone {
			g.Generation = u.Generation
		}
		return !exists(u)
	case u.Release == nil || u.Release.ID != g.Release:
		return false
	}
	g.Generation, g.submitted = u.Release.Generation, (u.Target != api.TargetLaunched || g.Restores && u.Finished) && u.Generation == u.Release.Generation
	return true
}

// IsOnDead says that a state is that of a dead machine.
func IsOnDead(s api.UnitState) bool { return s.MachineIs == api.StateDead }

// Concluded is Evaluate for a change that is no longer being rolled out: copies on dead machines don't count.
func (g Goal) Concluded(u api.Unit) Outcome {
	if dead := slices.IndexFunc(u.States, IsOnDead); dead >= 0 && !g.submitted {
		place := u.States[dead].Called()
		if u.States = slices.DeleteFunc(slices.Clone(u.States), IsOnDead); len(u.States) == 0 {
			return Outcome{Done: true, Line: fmt.Sprintf("Unit %s waits for %s, which is dead", g.Name, place)}
		}
		u.Rollout = nil
	}
	return g.Evaluate(u)
}

// StartsAgain reports whether a plan would start a launched unit again, because it has failed or was stopped.
func StartsAgain(f File, u api.Unit) bool { return planUnit(u.Set, f, u, true, true).again }

package release

import (
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Clients fail while their database migrates; see [rolling.Excuse]. Only the units that a client comes
// after count: a worker often has the image and the volume of a web server, and never listens.

// instanceJudge judges copies alike for rollouts and releases.
type instanceJudge interface {
	Judge(u *state.Unit, id registry.MachineID, watched, ends bool) (rolling.State, string)
	JudgeAgain(name unit.Name)
	Allow(migration func(*state.Unit) rolling.Migration, retries func(*state.Unit) uint32)
}

// migrationBefore sums up the migrations in the earlier steps of a unit's release. It reads the reports
// themselves, since a new leader's rollouts decide before its releases do.
func (rs *Controller) migrationBefore(u *state.Unit) (all rolling.Migration) {
	if name, standsIn := u.Name.StandsInFor(); standsIn {
		u = rs.Records.Unit(name)
	}
	r := rs.underWay[u.Record.GetSet()]
	if r == nil || r.members[u.Name] == nil || r.Phase == registry.ReleasePhase_RELEASE_BACK {
		return all
	}
	for _, m := range r.Earlier(r.members[u.Name]) {
		all = rs.addMigration(all, rs.Records.Unit(m.Name))
	}
	return all
}

func (rs *Controller) addMigration(to rolling.Migration, u *state.Unit) rolling.Migration {
	for id, o := range u.Observed.All() {
		to.EndedUnixUs = max(to.EndedUnixUs, o.GetMigratedUnixUs())
		if o.GetMigrating() && rs.Machines.IsCurrent(id, o) && !rs.isDead(id) {
			to.UnderWay = true
		}
	}
	return to
}

// noteMigration has all members judged again when the migration of one begins or ends.
func (rs *Controller) noteMigration(r *releaseState, u *state.Unit) {
	member := r.members[u.Name]
	migrates := rs.addMigration(rolling.Migration{}, u).UnderWay
	if migrates == member.Migrates {
		return
	}
	member.Migrates = migrates
	for name := range r.members {
		r.stale[name] = true
		rs.rollouts.JudgeAgain(name)
	}
}

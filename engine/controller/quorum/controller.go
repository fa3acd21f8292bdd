package quorum

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/controller/settle"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/placement/majority"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// recheck is how often members that wait are decided again. A member becomes steady without any event.
const recheck = 500 * time.Millisecond

// checkedSettleMax limits how long a member with a health check has to serve before it is steady.
const checkedSettleMax = time.Second

// Controller describes the members of stores to placement.
type Controller struct {
	*state.State
	rollouts Rollouts

	templates state.UnitDecoder
	serving   map[unit.Name]settle.Timer
	now       time.Time // of the present pass; zero on a standby
	electedAt time.Time
	due       time.Time // when the units that wait for a member are decided again
}

// Rollouts knows the copies that get new versions.
type Rollouts interface {
	IsChanging(u *state.Unit, id registry.MachineID, now time.Time) bool
	IsInDoubt(u *state.Unit, id registry.MachineID, now time.Time) bool
}

// New returns the controller for a state that has no records yet.
func New(s *state.State, rollouts Rollouts) *Controller {
	qs := &Controller{State: s, rollouts: rollouts, serving: map[unit.Name]settle.Timer{}}
	s.Cluster.SetMemberState(qs.member)
	return qs
}

// Attach implements [controller.Controller].
func (qs *Controller) Attach(h *controller.Hooks) {
	h.NeedsSync.Add(func(u *state.Unit, is *placement.Unit) bool { return qs.nameIn(u.Record.GetFile(), u, is) != "" })
	h.DescribeUnit.Add(qs.describe)
	h.UnitSynced.Add(qs.noteService)
	h.UnitMoved.Add(qs.markPeers)
	h.BeginPass.Add(qs.beginPass)
	h.Pause.Add(qs.pause)
	h.Deadline.Add(func() time.Time { return qs.due })
}

// nameIn returns the Quorum= of one of a unit's files. Placement has not read the file of a unit that
// is unloaded, or that waits for its turn.
func (qs *Controller) nameIn(file string, u *state.Unit, is *placement.Unit) string {
	if !qs.Files.AnyQuorum {
		return ""
	}
	if f := qs.Files.ByHash[unit.Hash(file)]; f == nil || !f.MayHaveQuorum {
		return ""
	}
	asks, _ := qs.Files.DemandsOf(u, unit.Hash(file), *is) // the sync reports a wrong file
	return asks.Options.Quorum()
}

// describe gives a unit its membership. The update that adds or removes the key goes one member at a
// time too, and so does its rollback.
func (qs *Controller) describe(u *state.Unit, to *placement.Unit) {
	isUnit := u.Record != nil && !to.Destroyed
	if !qs.Files.AnyQuorum || !isUnit || u.Name.IsTemplate() {
		return
	}
	present := cmp.Or(qs.nameIn(u.Record.File, u, to), to.Options.Quorum())
	name := present
	if name == "" && rolling.PhaseOf(u.Record) != rolling.Settled && len(u.Record.History) > 1 {
		name = qs.nameIn(u.Record.History[1].File, u, to)
	}
	if name == "" {
		return
	}
	isPrepared := u.Record.Release != nil && u.Record.Release.Stage == registry.ReleaseStage_STAGE_PREPARED
	to.Membership = placement.Membership{
		Quorum:  placement.QuorumID{Set: qs.Records.SetOf(u, &qs.templates), Name: name},
		Former:  present == "",
		Joining: isPrepared && !to.Launched,
	}
}

// noteService keeps since when a member serves.
func (qs *Controller) noteService(u *state.Unit, is *placement.Unit) {
	was := qs.serving[u.Name]
	delete(qs.serving, u.Name)
	if is.Membership.Quorum.Name == "" {
		return
	}
	id := machineOf(u)
	o := u.Observed.At(id)
	if !qs.Machines.IsCurrent(id, o) || !qs.Files.Report(u, id).Serves() {
		return
	}
	qs.serving[u.Name] = was.Note(settle.RunOf(id, o.Observed), qs.now)
}

// machineOf returns the machine to which a member is assigned; empty if there is none.
func machineOf(u *state.Unit) registry.MachineID {
	for id, a := range u.Assigned.All() {
		if a.Live() {
			return id
		}
	}
	return ""
}

// member returns how a member is. Placement asks only when a member is to stop, so the question also
// arranges for the next decision.
func (qs *Controller) member(name unit.Name) majority.Member {
	m := majority.Member{Name: name, State: qs.stateOf(qs.Records.Unit(name))}
	_, serves := qs.serving[name]
	m.Serves = serves && m.State != majority.Down && m.State != majority.Unknown
	if !qs.now.IsZero() {
		qs.due = state.Earlier(qs.due, qs.now.Add(recheck))
	}
	return m
}

func (qs *Controller) stateOf(u *state.Unit) majority.State {
	id := machineOf(u)
	machine := qs.Machines.ByID[id]
	is := qs.Cluster.Unit(u.Name)
	hasEnded := is.Reached && !is.Active
	switch {
	case !is.Launched, machine == nil && u.Pending != nil:
		return majority.Down
	case machine == nil:
		return majority.Starting
	case isRebooting(machine):
		return majority.Changing
	case machine.Known.State != placement.Ready:
		return majority.Unknown
	case qs.isChanging(u.Name, id): // also if it has failed: its version must not go on to the next member
		return majority.Changing
	case is.Failing, hasEnded:
		return majority.Down
	case !is.Active, !qs.hasSettled(u, id, is.Options.UpdateSettle):
		return majority.Starting
	}
	return majority.Steady
}

// isRebooting says that a machine was told to go down. Its reports don't show that at once.
func isRebooting(m *state.Machine) bool {
	return m.Reboot.Record.GetPhase() == registry.RebootPhase_REBOOT_DOWN && m.Reboot.Record.Failed == ""
}

// isChanging says that a member gets a new version, or that a unit does with which it may restart.
func (qs *Controller) isChanging(member unit.Name, id registry.MachineID) bool {
	return slices.ContainsFunc(qs.Cluster.RestartsWith(member, true), func(name unit.Name) bool {
		return qs.rollouts.IsChanging(qs.Records.Unit(name), id, qs.now)
	})
}

// hasSettled says that an active member has had the time to join the others.
func (qs *Controller) hasSettled(u *state.Unit, id registry.MachineID, length time.Duration) bool {
	if qs.now.IsZero() {
		return true // a standby has no times, and only explains
	}
	if qs.Files.IsTrusted(u, id) {
		length = min(length, checkedSettleMax)
	}
	since := qs.serving[u.Name].Since
	if since.Before(qs.electedAt) {
		since = qs.electedAt
	}
	watch := u.WatchOn(id)
	if !watch.Alarms() { // a rollout waits for the end of its own watch
		watch = registry.WatchState_WATCH_NONE
	}
	hasSettled := settle.HasSettled(since, max(length, registry.DiesAtOnce), watch, qs.now)
	return hasSettled && !qs.rollouts.IsInDoubt(u, id, qs.now)
}

func (qs *Controller) markPeers(name unit.Name) { qs.Queue.Mark(qs.Cluster.QuorumPeers(name)...) }

func (qs *Controller) beginPass(now time.Time) {
	if qs.now.IsZero() {
		qs.electedAt = now
	}
	qs.now = now
	if qs.due.IsZero() || now.Before(qs.due) {
		return
	}
	// The kept units also include those that a member follows by MachineOf=.
	qs.Queue.MarkAll(maps.Keys(qs.Queue.KeptLast))
	qs.due = time.Time{}
}

func (qs *Controller) pause() {
	qs.now = time.Time{}
	qs.due = time.Time{}
}

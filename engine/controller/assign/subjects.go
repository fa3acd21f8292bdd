package assign

import (
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Subjects are the questions that an assigner has for controllers. Each method is described where
// it is implemented.
type Subjects struct {
	// Rollouts decides which version a copy has.
	Rollouts interface {
		Waiting(*state.Unit, registry.MachineID) *registry.Assignment
		GenerationNow(*state.Unit) uint64
		RequireDown(*state.Unit, registry.MachineID, *state.Change)
		NoteObstacle(placement.Decision) bool
		Stalled(unit.Name) string
		Withholds(*state.Unit) bool
	}
	// Watches has the runs of an unsettled version checked.
	Watches interface {
		MillisOn(*state.Unit, registry.MachineID) int64
		NoteEnd(*state.Unit) state.Change
	}
	// StandIns keeps one copy serving while a unit restarts or moves.
	StandIns interface {
		Has(unit.Name) bool
		HoldBack(*state.Unit, registry.MachineID, *registry.Assignment, *state.Change) bool
		End(*state.Unit, registry.MachineID) state.Change
		Lingers(*state.Unit, registry.MachineID) bool
	}
	// Jobs keeps a run from being repeated or cut short.
	Jobs interface {
		RecordRun(*state.Unit) state.Change
		AwaitsEnd(*state.Unit, placement.Decision) bool
		TargetOn(*state.Unit, registry.MachineID) registry.Target
		Running(*state.Unit, registry.MachineID) *registry.Assignment
		SparesOnLeaving(*state.Unit, registry.MachineID) bool
		WaitsTooLong(*state.Unit, registry.MachineID) bool
		CarryTimer(*state.Unit, registry.MachineID, *registry.Assignment)
	}
	// Handlers adds the units that others need beside them.
	Handlers interface {
		AddTo([]placement.Decision) []placement.Decision
		Instantiate(name unit.Name, made map[unit.Name]bool) []state.Change
		IsFollower(*state.Unit) bool
	}
	// Overlays puts a network's unit on the machines of its members.
	Overlays interface {
		AddTo(decisions []placement.Decision, names []unit.Name, joined func(unit.Name) []registry.MachineID) []placement.Decision
		AwaitedOn(registry.MachineID, unit.Name) bool
		NeededOn(registry.MachineID, unit.Name) bool
	}
	// Ingress puts it on the ingress machines, too.
	Ingress interface {
		Joined(unit.Name) []registry.MachineID
		IsGuest(*state.Unit, registry.MachineID) bool
		AwaitsSubnet(registry.MachineID, unit.Name) bool
	}
	// Addresses holds a unit back while its floating address is in use.
	Addresses interface {
		Awaits(*state.Unit, placement.Decision) bool
		TakenText(*state.Unit, placement.Decision) string
	}
	// Volumes keeps a unit with its data.
	Volumes interface {
		AwaitsPredecessor(*state.Unit, placement.Decision) bool
		RequireUnmadeVolumes(*state.Unit, registry.MachineID, *state.Change)
		Inherit(unit.Name, registry.MachineID, *registry.Assignment)
		Waits(unit.Name) string
		Moving(unit.Name) bool
		RunsOnGrant(unit.Name) bool
	}
	// Restore holds back a unit that may run where a restored registry doesn't know.
	Restore interface {
		UnheardFor(*state.Unit) string
		StaysAsChanged(*state.Unit, placement.Decision) string
		UnplaceWaitingMembers([]placement.Decision)
	}
	// Depends orders the starts of compose services.
	Depends interface {
		OrderOn(*state.Unit, registry.MachineID, *registry.Assignment) *registry.StartOrder
		NoteCheck(*state.Unit) state.Change
	}
	// HostNames keeps the random host name on which a container's data may depend.
	HostNames interface {
		NoteKept(*state.Unit) state.Change
		KeptFor(*state.Unit, *registry.Assignment) string
	}
	// Stops keeps a unit running until its dependents have stopped, and a new copy waiting for the old one.
	Stops interface {
		OrderOn(*state.Unit, registry.MachineID, *registry.Assignment) *registry.StartOrder
		Holds(unit.Name) bool
	}
	// Outdated keeps a new version from a machine that must be upgraded first.
	Outdated interface {
		Withholds(*state.Unit, registry.MachineID, *registry.Assignment) bool
	}
	// Images records the digests of a version.
	Images interface {
		NoteDigests(*state.Unit) state.Change
	}
	// Refusals knows which machine refused a unit before.
	Refusals interface {
		First(*state.Unit, registry.MachineID, *registry.Assignment) (machine, reason string)
	}
}

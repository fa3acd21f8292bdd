package registry

// What happens to units and machines is logged in the journals of the control machines, in
// entries whose attribute EventKey gives the kind of event. Journals keep these names for
// years, so they must not change.
const (
	EventKey = "event"

	EventChange      = "change"    // somebody asked for it: who, from and why say more
	EventPlaced      = "placed"    // on a machine
	EventMoved       = "moved"     // to a machine, from the one in leaves
	EventTakenOff    = "taken-off" // off a machine
	EventPending     = "pending"   // reason says why it is on none, or not as it should be
	EventUpdated     = "updated"   // a machine was given its new version, or told to restart it
	EventSettled     = "settled"   // the new version is healthy everywhere
	EventTakenBack   = "taken-back"
	EventDestroyed   = "destroyed"
	EventStarted     = "started"
	EventStopped     = "stopped"
	EventFailed      = "failed"
	EventRestarted   = "restarted" // by itself
	EventHealth      = "health"
	EventOOM         = "out-of-memory" // the kernel killed one of its processes
	EventInterrupted = "interrupted"   // a timer left its machine during a run, which is repeated
	EventFenced      = "fenced"        // its machine stopped it for lack of a lease; reason says why, and for how long
	EventVolume      = "volume"        // its replicated volumes have another primary; reason says what was lost
	EventMachine     = "machine"       // state says how it is from then on
	EventRelease     = "release"       // of a set; reason says how far it is
	EventLeader      = "leader"        // a machine's engine leads
)

// ConditionKey is an attribute of an EventMachine: its state, for programs. It is empty
// for the states that are not named here.
const (
	ConditionKey = "condition"

	ConditionReady = "ready"
	ConditionDead  = "dead"
)

// Events are all kinds of events.
func Events() []string {
	return []string{EventChange, EventPlaced, EventMoved, EventTakenOff, EventPending, EventUpdated, EventSettled, EventTakenBack,
		EventDestroyed, EventStarted, EventStopped, EventFailed, EventRestarted, EventHealth, EventOOM, EventInterrupted, EventMachine, EventLeader, EventRelease, EventVolume, EventFenced}
}

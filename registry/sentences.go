package registry

// Released programs recognise these sentences in records, API answers, journal entries and
// clusterd's status line. They are part of the protocol: never reword them. New code reads
// the field that each comment names. Only the files called compat.go parse them, to fill in
// that field for an older peer or record.
const (
	// PendingKeepsVersion begins a pending text; see Pending.KeepsVersion.
	PendingKeepsVersion = "it goes on with its previous version: "
	// PendingShouldLeave, a machine's name and PendingBut begin a pending text; see Pending.Blocker.
	PendingShouldLeave = "it should leave "
	PendingBut         = ", but "
	// DetailNotPinned begins the detail of a refusal; see Pending.Blocker.
	DetailNotPinned = "is not MachineID="
	// ReasonNoMachine begins the cause of a rollback; see RolloutFailure.Unplaceable.
	ReasonNoMachine = "it can't be placed: "
	// ReasonLeavesData begins a part of a move's reason; see api.Move.DataLeft.
	ReasonLeavesData = "it leaves its data behind in "
	// WhyHandler ends the reason for a version of an instance; see UnitVersion.Handler.
	WhyHandler = " names it as a handler"
	// StateReady is the state in a machine's event, and StateDead begins it; see ConditionKey.
	StateReady = "is ready"
	StateDead  = "is dead"
	// WhyVolumeMove begins the reason for a stop, and the volumes' names follow; see Unit.VolumeMove.
	WhyVolumeMove = "stopped to move volumes: "
	// StatusMemberDown precedes the cause, at the end of clusterd's status line; see doctor.SaveTrouble.
	StatusMemberDown = "its etcd member is down: "
	// StatusClone begins that line on a clone. The cause, "; " and the fix follow.
	StatusClone = "a clone: "
	// ReasonOvertaken is the text of a [Reason] of [KindOvertaken].
	ReasonOvertaken = "another request took its place"
	// Pulling begins the text of [KindPull].
	Pulling = "pulling "
	// ReasonAwaits begins the text of [KindDependency].
	ReasonAwaits = "waits for its dependency "
	// ReasonHeld begins the text of [KindRestore].
	ReasonHeld = "waits for a restore of volume "
	// Waiting begins every text of [KindWait], such as ReasonChecksBackups.
	Waiting             = "waits for "
	ReasonChecksBackups = "waits for the list of backups of the new volume "
	// FullNoSlice and FullNoAddress are parts of Network.Full; see Network.Shortage.
	FullNoSlice   = "no slice for another machine"
	FullNoAddress = ", and no service address for "
	// FailureCanceled begins Operation.Failure; see Operation.Cancellation.
	FailureCanceled = "it was canceled by "
	// DetailLastInstance is a part of a refusal's detail; see api.WouldDefer.KeepsLast.
	DetailLastInstance = " is the last instance of "
	// NextRestore begins the command that restores backups; see api.CopyProblem.Restores.
	NextRestore = "clusterctl restore "
)

// These sentences are codes: their place has room for one string only, so a program writes
// the constant and another compares the whole string with it. Never reword them either.
const (
	// WhyFleetStop is the reason for a stop through fleet's API.
	WhyFleetStop = "stopped through fleet's API"
	// ChangeMove is the message of the event for an operator's move of a unit.
	ChangeMove = "move asked for"
)

// PinnedBlocker is the Blocker of a unit that MachineID= keeps on its machine.
func PinnedBlocker(pin string) string { return "it is pinned by MachineID=" + pin }

// Text is the failure as Rollout.Failed has it. Released programs parse this form.
func (f *RolloutFailure) Text() string {
	if f.Hostname != "" {
		return f.Unit + " on " + f.Hostname + ": " + f.Cause
	}
	return f.Unit + ": " + f.Cause
}

package exception

const revertEnds = "when all copies have a write from after the revert"

// The table of all exceptions. Each comment says what the exception lets pass.
var (
	// One copy of a unit.

	// CloneOverlap: a clone counts as its original's next boot, so nobody waits for the original's fenced units.
	CloneOverlap = declare("clone-overlap", "13 s after the original has its identity back")
	// CloneActs: a clone writes and starts units after the original has lost its lease.
	CloneActs = declare("clone-acts", "when the clone is turned off")
	// OriginalRefused: the original's clusterd exits because a clone has its identity.
	OriginalRefused = declare("original-refused", "with the run of clusterd that met the clone")
	// FrozenCopy: a fenced unit starts while a frozen copy exists elsewhere.
	FrozenCopy = declare("frozen-copy", "when the copy is thawed or killed")
	// LeavingStandIn: a stand-in is assigned to two machines.
	LeavingStandIn = declare("leaving-stand-in", "when its unit has left the former machine")
	// UpdateWhileCutOff: a machine starts a unit that went elsewhere, to complete an update.
	UpdateWhileCutOff = declare("update-while-cut-off", "with the first start after the update's stop")

	// Moves without a drain, a command or a dead machine.

	// UnfitMachine: a unit leaves a machine that lacks the metadata which the unit asks for.
	UnfitMachine = declare("unfit-machine", "3 s after the registry has the metadata again")
	// FollowsData: a unit leaves a machine that does not have its volume.
	FollowsData = declare("follows-data", "when the machine has the volume and serves it")
	// UnplaceableVersion: a unit leaves its machine for a version that fits nowhere.
	UnplaceableVersion = declare("unplaceable-version", "when the unit runs a version that fits")
	// NoSlice: a member leaves a machine that gets no slice of its network.
	NoSlice = declare("no-slice", "3 s after the network stops waiting for a machine")
	// StaleCount: the leader moves a unit or promotes a copy by an outdated view of the machines.
	StaleCount = declare("stale-count", "3 s after a machine has come or gone")

	// Jobs and timers.

	// UnreportedWork: a job may run again, because its machine could not report the result.
	UnreportedWork = declare("unreported-work", "with that run of the job")
	// WorkOnLostMachine: a job runs again, because its machine was lost after the work.
	WorkOnLostMachine = declare("work-on-lost-machine", "when the registry has the result")
	// QueuedJob: a stuck systemd starts a job that has meanwhile succeeded elsewhere.
	QueuedJob = declare("queued-job", "with the requests that were queued before the success")
	// LateTimer: a timer's run is more than a second late.
	LateTimer = declare("late-timer", "4 min after the run was due")
	// SparedManualRun: no fault hits an operator's run of a timer's service: the timer would count from the first attempt.
	SparedManualRun = declare("spared-manual-run", "1 min after the timer starts")

	// Replicated data.

	// RevertedServes: a reverted primary serves old data while no newer copy is within reach.
	RevertedServes = declare("reverted-serves", revertEnds)
	// RevertedYields: a reverted primary is replaced without the writes that it has made since.
	RevertedYields = declare("reverted-yields", revertEnds)
	// RevertedStays: a reverted primary is elected again, though it lacks more than MaxLoss=.
	RevertedStays = declare("reverted-stays", revertEnds)
	// RevertedErases: a standby is promoted beyond MaxLoss=, because the primary's revert has erased all that it lacks.
	RevertedErases = declare("reverted-erases", revertEnds)
	// RevertedHeir: a copy is promoted by a decision from before its disk was reverted.
	RevertedHeir = declare("reverted-heir", "15 s after the revert")
	// BrokenHeir: a copy in a broken pool is promoted. Its first write is judged instead.
	BrokenHeir = declare("broken-heir", "when the pool is repaired")
	// BrokenWriter: a second machine has a volume mounted, in a pool that takes no writes.
	BrokenWriter = declare("broken-writer", "when the pool is repaired")
	// StalledCopy: an election passes over a newer copy, whose disk hangs or whose service fails.
	StalledCopy = declare("stalled-copy", "when the fault has ended, and the registry knows that")
	// RestoreUnderWay: a copy is promoted with the content of an unfinished restore.
	RestoreUnderWay = declare("restore-under-way", "when the restore is finished or undone")
	// UnmergedVolumes: a unit starts on volumes of different instants, which began in different datasets.
	UnmergedVolumes = declare("unmerged-volumes", "when the datasets are merged")
	// AcceptedLoss: an operator promotes a copy that lacks writes.
	AcceptedLoss = declare("accepted-loss", "with that promotion")
	// InterruptedPrimary: a reboot loses writes or answers, because the primary had no successor in time.
	InterruptedPrimary = declare("interrupted-holder", "when all copies have a write from after the shutdown, and for answers 30 s later")
	// VanishedWrite: a write is on no machine, after a power cut without fsync, a reverted disk or a restore.
	VanishedWrite = declare("vanished-write", "with the writes that the event has removed")
	// StaleIngress: an answer fails without a fault, because the ingress has an old table.
	StaleIngress = declare("stale-ingress", "30 s after the table is current")
	// EndedRoute: an answer fails without a fault, because the unit's route has ended.
	EndedRoute = declare("ended-route", "with the requests of that stretch")

	// Versions and releases.

	// GoodVersionFails: a good version is rolled back, because it had no machine or no time.
	GoodVersionFails = declare("good-version-fails", "with that rollout or release")
	// StrandedVersion: a release is good with a bad version, whose copies may all have been on dead machines.
	StrandedVersion = declare("stranded-version", "with that release")
	// JudgedLate: a unit differs from its release, because its own rollout has taken it back.
	JudgedLate = declare("judged-late", "with the unit's next version")
	// NotStartedAfterJob: a failed first release leaves a unit stopped.
	NotStartedAfterJob = declare("not-started-after-job", "with that release")
	// OverdueStop: an instance stops regardless of MinAvailable=, on an earlier rollback's order.
	OverdueStop = declare("overdue-stop", "when the instance has that rollback's generation")
	// RemovedInstance: an instance is removed regardless of MinAvailable=, under faults or on the way
	// back to a bad version.
	RemovedInstance = declare("removed-instance", "with that removal")
	// RenameOverlap: under faults, a unit starts beside the predecessor that has its volume or port.
	RenameOverlap = declare("rename-overlap", "when the predecessor has stopped")

	// Networks and reboots.

	// UnknownMachine: a machine that the backup lacks uses a slice that may be given again.
	UnknownMachine = declare("unknown-machine", "when the machine has the network from the restored registry")
	// LateMachine: a machine that reported too late may lose its slice and addresses.
	LateMachine = declare("late-machine", "with the network's first record after the restore")
	// DestroyedName: a name loses its address, because its unit was destroyed or lost with the registry.
	DestroyedName = declare("destroyed-name", "15 s after the registry has the unit again")
	// ChangedSubnet: a name loses its address, because Subnet= was changed.
	ChangedSubnet = declare("changed-subnet", "when the name has an address in the new subnet")
	// OutdatedName: after a restore, a machine reports an address from before one of these two events.
	OutdatedName = declare("outdated-name", "with the network's first record after the restore")
	// RebootWithout: a machine reboots while another is missing, as the operator has allowed.
	RebootWithout = declare("reboot-without", "with that order to reboot")

	// The state after the last fault.

	// AwaitsDeadMachine: a unit is not judged, because it waits for a dead machine.
	AwaitsDeadMachine = declare("awaits-dead-machine", "when the machine returns")
	// AwaitsCopy: a unit is not judged, because no machine fits or has a whole copy.
	AwaitsCopy = declare("awaits-copy", "when a machine fits and a working machine has a copy")
	// UnclaimedCopy: a copy or its report outlasts its version or its record.
	UnclaimedCopy = declare("unclaimed-copy", "when the copy is no longer listed as unclaimed")
	// BadVersionLeft: the copies of a unit whose version is bad are not judged.
	BadVersionLeft = declare("bad-version-left", "when the unit has a good version")
	// StandInLeft: a stand-in stays for a unit whose text is broken.
	StandInLeft = declare("stand-in-left", "when the unit has a good version or is stopped")
)

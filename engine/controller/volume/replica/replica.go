package replica

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/lineage"
)

// ReplaceAfter is how long a standby may be lost before another machine gets a copy. A machine
// that only reboots catches up by increments.
const ReplaceAfter = 5 * time.Minute

// Machine is what a decision needs to know of a machine.
type Machine struct {
	Name      string
	Ready     bool
	Leaving   bool // its units are to leave, for a drain or a reboot
	Drained   bool // its copies are to leave, too
	Removed   bool
	Lost      bool
	Confirmed bool // an operator says that it is dead
	LeadsPair bool // it is the only control machine, and only one other machine can have a copy
	// Crowded says that the dataset's units would meet more members of their store there than they do now.
	Crowded bool
	// Fenced says that it is lost, and that its own lease has surely ended the dataset's units there.
	// Those with a grant may run on.
	Fenced bool
	// GrantedFor is how much longer that lease may let units with the short deadline run, if it is Lost.
	GrantedFor time.Duration
	// Silent is for how long it has had no lease.
	Silent time.Duration
	// Unattended says that its clusterd was stopped while its units ran on: its report is old.
	Unattended bool
	// FencesWithin is how long its units may write on without a lease, unless it is Unfenced: then
	// only an operator's word says that they have ended, and not since when.
	FencesWithin time.Duration
	Unfenced     bool
}

// Cluster answers what a decision asks about machines.
type Cluster interface {
	Machine(id string) Machine
	// Refuses says why the dataset's units can't go to a machine; empty: they can.
	Refuses(id string) string
	// Occupied names a user of the dataset that the engine would not take off the primary; empty: none.
	Occupied(primary string) string
	// Standby returns the best machine for one more copy; empty: none fits.
	Standby(members []string) string
}

// State is all that is known of a dataset.
type State struct {
	Dataset *registry.Dataset
	Reports map[string]*registry.DatasetReplica // by machine
	Epoch   uint64                              // the cluster's
	Wanted  bool                                // a unit that asks for copies is to run
	Cluster Cluster
	Kept    bool // its units must not stop for a drain now
	Manual  bool // they have Fencing=manual
	// Granted are its units on a lost primary, if all of them have the short deadline.
	Granted []string
	// PartlyStopped says that one of its units there ends with the machine's lease, whatever standbys promise.
	PartlyStopped bool
	// HasMaxLoss says that a unit sets MaxLoss= itself.
	HasMaxLoss bool
	// Beside are the volumes of other datasets that confirm for the same routes; only in an election.
	Beside []string

	Fits         map[string]Fit // by member
	HasPlainData bool           // the primary has reported one of the volumes, which may be outside its pool
	Now          time.Time
	Since        map[Condition]time.Time // the last decision's Lasting
}

// Decision is the next step.
type Decision struct {
	Dataset *registry.Dataset       // nil: the record is to be deleted
	Event   string                  // what an operator should hear of; empty: nothing
	Again   time.Duration           // when time alone changes the answer; 0: never
	Lasting map[Condition]time.Time // since when each condition has held
}

// decider is one decision under way: the state that it reads, and the record that it drafts. Its own
// methods say what is known of the members, keep the timers, and make the basic changes to the record.
// The rules are in one type for each subject, such as [election] and [grants]. They share the decider,
// because each rule must see what the earlier ones have drafted; [Decide] gives their order.
type decider struct {
	State
	Decision
	d *registry.Dataset // the next record
}

// Decide does no I/O, reads no clock, and changes nothing of s.
func Decide(s State) Decision {
	k := decider{State: s, d: proto.CloneOf(s.Dataset)}
	k.Decision.Dataset, k.d.Waits = k.d, ""
	k.forgetRemoved()
	k.noteBarrier()
	k.confirmations().noteConfirming()
	k.grants().noteGrant()
	k.election().dropStalePromotion()
	k.stalls().noteDismissals()
	k.stalls().dismissHungSuccessor()
	k.d.Started = k.d.Started || k.Reports[k.d.Primary].HasData()
	switch primary := k.machine(k.d.Primary); {
	case k.d.Removed:
		k.remove()
	case k.d.Term.GetEpoch() < s.Epoch:
		k.begin(registry.DatasetPhase_DATASET_RECOVERING)
		k.d.Rescue = nil
	case k.restores().needsRescue():
		k.restores().rescue()
	case k.d.Phase == registry.DatasetPhase_DATASET_ELECTING && k.diskFaults().firstPrimary() != "":
		k.diskFaults().beginElsewhere()
	case k.stalls().isToDismiss():
		k.stalls().dismiss()
	case k.d.InElection():
		k.election().elect()
	case k.isBroken(k.d.Primary):
		k.diskFaults().leaveBrokenPrimary()
	case primary.Removed, k.grants().isToReplace(), primary.Ready && k.primaryLostItsData():
		k.begin(registry.DatasetPhase_DATASET_ELECTING)
		k.lossLimit().noteSilence(primary)
	case primary.Ready && k.setBack() != nil:
		k.diskFaults().yield()
	case k.d.Phase == registry.DatasetPhase_DATASET_HANDING_OVER:
		k.moves().handOver()
	case k.confirmations().awaitsWitness():
		k.confirmations().declineWithoutWitness()
	default:
		k.standbys().noteUnready()
		k.moves().move()
		k.standbys().keepCopies()
	}
	k.standbys().endRetirements()
	k.tellLine()
	k.confirmations().trimConfirming()
	k.confirmations().noteLapse()
	k.grants().keepGrant()
	return k.Decision
}

// current is a machine's report, if it knows of the present term.
func (k *decider) current(id string) *registry.DatasetReplica {
	if r := k.Reports[id]; r.GetBroken() == "" && r != nil && r.Term.Compare(k.d.Term) == 0 {
		return r
	}
	return nil
}

// primaryLostItsData says that the primary has a new or empty pool.
func (k *decider) primaryLostItsData() bool {
	r := k.current(k.d.Primary)
	return k.d.Started && r != nil && !r.HasData()
}

// begin begins the next term.
func (k *decider) begin(phase registry.DatasetPhase) {
	k.d.HeldSince = lineage.HeldSince(k.d)
	k.d.Term = &registry.Term{Epoch: max(k.Epoch, k.d.Term.GetEpoch()), Count: k.d.Term.GetCount() + 1}
	k.d.Phase, k.d.Successor, k.d.AcceptLoss, k.d.SilentMs = phase, "", false, 0
	k.d.Unready = nil
	k.d.HeldUntil, k.d.StoppedMs, k.d.Unfenced = k.d.Term, 0, false
}

// promote makes a member the primary, and the former primary a standby.
func (k *decider) promote(id, origin string) {
	if k.confirmations().passStretch(id); id != k.d.Primary {
		k.grants().depose()
	}
	k.d.Standbys = without(k.d.Members(), id)
	k.d.Primary, k.d.Origin, k.d.Started = id, origin, true
	k.begin(registry.DatasetPhase_DATASET_SERVING)
	k.d.HeldSince = nil
	k.forgetRemoved()
}

func without(ids []string, id string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(other string) bool { return other == id })
}

// forgetRemoved forgets machines that have left the cluster, or have deleted their copies.
func (k *decider) forgetRemoved() {
	removed := func(id string) bool { return k.machine(id).Removed }
	k.d.Standbys = slices.DeleteFunc(k.d.Standbys, removed)
	k.d.Dropped = slices.DeleteFunc(k.d.Dropped, func(id string) bool { return removed(id) || k.emptied(id) })
}

// emptied says that a machine has nothing left, and has stopped being a standby. An empty report that
// names a primary is not enough: the first snapshot may have arrived since, and no order would remove it.
func (k *decider) emptied(id string) bool {
	r := k.current(id)
	hasNothing := r != nil && !r.HasData() && len(r.Kept) == 0 && !r.OnlyHistory
	return hasNothing && r.PrimaryTerm == nil
}

// keepsOnlySnapshots says that a machine stays among the dropped ones only for its history or its
// kept snapshots, which must be listed and removed with the volume. It can be a standby again.
func (k *decider) keepsOnlySnapshots(id string) bool {
	r := k.current(id)
	return slices.Contains(k.d.Dropped, id) && r != nil && !r.HasData()
}

// remove deletes the record once no machine has a copy: one that returned would bring it back.
func (k *decider) remove() {
	for _, id := range k.d.Machines() {
		if m := k.machine(id); !m.Removed && !k.emptied(id) && !k.neverHadCopy(id) {
			k.d.Waits = "it is being removed, and " + m.Name + " still has a copy"
			return
		}
	}
	k.Decision.Dataset = nil
}

func (k *decider) inSync(id string) bool {
	return k.machine(id).Ready && slices.Contains(k.current(k.d.Primary).GetInSync(), id)
}

// enlist makes a machine a standby.
func (k *decider) enlist(id string) {
	k.d.Standbys = append(k.d.Standbys, id)
	k.d.Dropped = without(k.d.Dropped, id)
}

func (k *decider) decline(why string) {
	if k.d.MoveTo != "" {
		k.d.MoveTo = ""
		k.d.Declined = why
	}
}

// tellLine lets the machines that are to delete their copies see whether the primary has all of them.
func (k *decider) tellLine() {
	k.d.Line = ""
	if len(k.d.Dropped) > 0 {
		k.d.Line = k.Reports[k.d.Primary].GetLine()
	}
}

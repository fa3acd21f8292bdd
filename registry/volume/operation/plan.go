package operation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
)

// The phases.
const (
	Prepare = registry.OperationPhase_OPERATION_PREPARE
	Stop    = registry.OperationPhase_OPERATION_STOP
	Act     = registry.OperationPhase_OPERATION_ACT
	Undo    = registry.OperationPhase_OPERATION_UNDO
	Start   = registry.OperationPhase_OPERATION_START
	Ended   = registry.OperationPhase_OPERATION_ENDED
)

// The kinds.
const (
	Move          = registry.OperationKind_OPERATION_MOVE
	HandOver      = registry.OperationKind_OPERATION_HAND_OVER
	Import        = registry.OperationKind_OPERATION_IMPORT
	Restore       = registry.OperationKind_OPERATION_RESTORE
	RestoreBackup = registry.OperationKind_OPERATION_RESTORE_BACKUP
)

// Elapsed is measured on the caller's own clock, so the clocks of machines need not agree.
type Elapsed struct {
	InPhase time.Duration
	Idle    time.Duration // since the record last changed
}

// Step is a transaction, a task, or neither if the operation waits.
type Step struct {
	Preconditions []registry.Precondition
	Ops           []registry.Op
	Task          Task
}

// planner works out one step.
type planner struct {
	*registry.Operation // the next record
	step                Step

	p        *status.Snapshot
	was      *registry.Operation
	elapsed  Elapsed
	datasets map[string]status.Dataset
}

func newPlanner(p *status.Snapshot, o *registry.Operation) *planner {
	k := &planner{Operation: proto.CloneOf(o), p: p, was: o, datasets: status.Datasets(p.View)}
	k.markNotesRead()
	return k
}

// Plan returns the next step of an operation, which must be the one that p has.
func Plan(p *status.Snapshot, o *registry.Operation, elapsed Elapsed) Step {
	k := newPlanner(p, o)
	k.elapsed = elapsed
	switch {
	case k.Epoch < epochOf(p):
		k.abandon("the cluster store was restored or recovered meanwhile")
	case k.Ended():
		k.discardSpares()
	case k.Phase == Start:
		k.start()
	case k.Kind == HandOver:
		k.handOver()
	case k.Phase == Undo:
		k.undo()
	case k.Releasing():
		k.followRelease()
	default:
		k.goForward()
	}
	return k.result()
}

func clusterOf(p *status.Snapshot) *registry.Cluster {
	return registry.Lookup[registry.Cluster](p.View, registry.ClusterKey)
}

func epochOf(p *status.Snapshot) uint64 { return clusterOf(p).GetEpoch() }

// result adds the record and its locks to the step. A task is given only once they are stored.
func (k *planner) result() Step {
	if !k.Exclusive() && !k.Releasing() {
		maps.DeleteFunc(k.Locks, func(m string, _ bool) bool { return !k.hasSpare(m) })
	}
	if len(k.step.Ops) == 0 && proto.Equal(k.Operation, k.was) {
		return k.step
	}
	k.put(registry.OperationKey(k.Id), k.Operation)
	lockKey := func(m string) string { return registry.VolumeLocksOf(registry.MachineID(m)) + k.Id }
	listed := k.was.GetLocks()
	if k.was != nil && k.was.Releasing() != k.Releasing() {
		listed = nil
	}
	for _, m := range added(listed, k.Locks) { // with Switched, a lock lasts until the release starts a unit with the volumes
		k.step.Ops = append(k.step.Ops, registry.Op{Key: lockKey(m), Value: registry.Encode(&registry.Operation{Id: k.Id, Switched: k.Releasing()})})
	}
	for _, m := range added(k.Locks, k.was.GetLocks()) {
		k.step.Ops = append(k.step.Ops, registry.Op{Delete: registry.Single(lockKey(m))})
	}
	return Step{Preconditions: k.step.Preconditions, Ops: k.step.Ops}
}

// added returns the keys that only the second map has.
func added(before, after map[string]bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(after)), func(key string) bool { _, had := before[key]; return had })
}

func (k *planner) put(key string, m registry.Message) {
	k.step.Preconditions = append(k.step.Preconditions, k.p.View.Unchanged(key))
	k.step.Ops = append(k.step.Ops, registry.Op{Key: key, Value: registry.Encode(m)})
}

// putDataset writes a dataset once, also if its volumes were of several when the operation began.
func (k *planner) putDataset(d status.Dataset) {
	if precondition := k.p.View.Unchanged(registry.DatasetKey(d.Name)); !slices.Contains(k.step.Preconditions,
		precondition) {
		k.step.Preconditions, k.step.Ops = append(k.step.Preconditions, precondition), append(k.step.Ops, d.Puts(d.Name)...)
	}
}

func (k *planner) enter(phase registry.OperationPhase) {
	if k.Phase, k.Waits = phase, ""; phase == Ended {
		k.EndedUnixMs = k.p.Now.UnixMilli()
	}
}

// fail turns the operation back.
func (k *planner) fail(exit int, format string, args ...any) {
	k.Failure, k.Exit = fmt.Sprintf(format, args...), int32(exit)
	if k.Phase < Act && k.Kind != HandOver { // no data has changed
		k.enter(Start)
		return
	}
	k.enter(Undo)
}

// abandon starts the units on the data as it is. A restored record may be from long before the
// operation's end, so it must neither change nor delete anything.
func (k *planner) abandon(why string) {
	k.Epoch, k.Spares = epochOf(k.p), nil
	if k.Phase >= Start {
		return
	}
	k.callOffHandOver()
	k.Failure, k.Exit = why+"; it was neither finished nor undone, so check the data", api.ExitFailed
	k.enter(Start)
}

func (k *planner) note(text string) {
	if !slices.Contains(k.Notes, text) {
		k.Notes = append(k.Notes, text)
		k.markNotesRead()
	}
}

func (k *planner) exceeds(d time.Duration) bool {
	return k.TimeoutMs > 0 && d.Milliseconds() > k.TimeoutMs
}

// wait says what holds the operation up, and turns it back once that has lasted too long.
func (k *planner) wait(format string, args ...any) {
	why := fmt.Sprintf(format, args...)
	if k.Phase < Undo && k.Waits == why && k.exceeds(k.elapsed.Idle) {
		k.fail(api.ExitTimeout, "timed out: %s", why)
		return
	}
	k.Waits = why
}

func (k *planner) called(m string) string { return k.p.Called(registry.MachineID(m)) }

func (k *planner) reachable(m string) bool { return k.p.Machine(registry.MachineID(m)).Reachable() }

func (k *planner) removed(m string) bool {
	_, registered := k.p.View.Get(registry.MachineKey(registry.MachineID(m)))
	return !registered
}

// dataset has a nil record for a plain volume.
func (k *planner) dataset(part *registry.OperationPart) status.Dataset {
	return k.datasets[part.Volumes[0]]
}

func (k *planner) primary(part *registry.OperationPart) string {
	d := k.dataset(part)
	return cmp.Or(d.GetRescue().GetMachine(), d.GetPrimary(), part.Machine)
}

func (k *planner) goForward() {
	if m := k.lostMachine(); m != "" {
		k.fail(api.ExitFailed, "%s does not answer", k.called(m))
		return
	}
	downloads := k.Kind == RestoreBackup && k.Phase < Act
	if downloads && !k.downloadAll() {
		return
	}
	if k.Kind == Move && !k.checkTarget() || !k.lockCopies() {
		return
	}
	if k.Phase == Prepare {
		k.enter(Stop)
	}
	if !k.stopUnits() || downloads && !k.preparePrimaries() {
		return
	}
	if k.Phase == Stop {
		k.enter(Act)
	}
	switch k.Kind {
	case Move:
		k.move()
	case Import:
		k.awaitArchive()
	case Restore, RestoreBackup:
		k.restore()
	default:
		k.fail(api.ExitFailed, "the leader is too old for this kind of operation")
	}
}

// lostMachine returns a machine without which the operation can't go on. A restore that may have
// changed the data waits for the next primary instead.
func (k *planner) lostMachine() string {
	if k.To != "" && !k.reachable(k.To) {
		return k.To
	}
	for _, part := range k.Parts {
		if part.Lost && k.dataset(part).GetRescue().GetMachine() == "" {
			continue
		}
		needed := k.Phase < Act || !part.Done && (k.Kind == Move || k.Kind == Import)
		if m := k.primary(part); needed && !k.reachable(m) {
			return m
		}
	}
	return ""
}

// lockCopies keeps containers from starting with the volumes, also after a reboot or a failover: a
// pod or a unit with Wants= would start one that is stopped. It returns true once that is done.
func (k *planner) lockCopies() bool {
	for _, part := range k.Parts {
		for _, m := range append([]string{k.primary(part)}, k.dataset(part).GetStandbys()...) {
			givenUp := k.onlyStandsBy(m) && slices.Contains(k.LocksGivenUp, m)
			if k.reachable(m) && !givenUp && !k.lock(m) {
				return false
			}
		}
	}
	return true
}

// onlyStandsBy says that a machine's lock matters only after a failover.
func (k *planner) onlyStandsBy(m string) bool {
	return m != k.To && !slices.ContainsFunc(k.Parts, func(part *registry.OperationPart) bool { return k.primary(part) == m })
}

func (k *planner) giveUpLock(standby string) {
	if !slices.Contains(k.LocksGivenUp, standby) {
		k.LocksGivenUp = append(k.LocksGivenUp, standby)
	}
}

func (k *planner) lock(m string) (locked bool) {
	if k.Locks == nil {
		k.Locks = map[string]bool{}
	}
	if !k.Locks[m] {
		k.Locks[m], k.step.Task = false, Task{Verb: LockVolumes, Machine: m}
	}
	return k.Locks[m]
}

func (k *planner) undo() {
	switch k.Kind {
	case Move:
		k.moveBack()
	case Restore, RestoreBackup:
		k.revert()
	case Import:
		if k.Heartbeats > 0 && !k.Parts[0].Undone {
			k.Failure += "; the volume has either its old content or the whole archive"
		}
		fallthrough
	default:
		k.enter(Start)
	}
}

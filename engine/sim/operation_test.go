package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	apicalls "github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/volumemove"
	"github.com/clusterd/clusterd/unit"
)

// TestOperationsAreFinishedOrUndone has operators restore snapshots, move volumes, and cancel both.
// The planner, the locks and the replicators are real; the API server around the planner is a model.
//
//test:norace it simulates many clusters
//test:data restores and moves
func TestOperationsAreFinishedOrUndone(t *testing.T) {
	simulation((*world).liveWithOperations, 150, 30, 176, 997896658, 997896686, 41000172, 74000042, 528223262).Run(t)
}

// The unit has left the primary, and waits on the successor.
//
//test:norace it simulates a cluster
func TestRestoreDuringAHandOverLeavesTheUnitRunning(t *testing.T) {
	tellOfPair(t, func(*layout) {}, func(p replicatedPair) {
		p.texts = status.NewFiles()
		p.moveVolume("cp2", p.standby)
		for p.latest[registry.AssignmentKey(p.standby.id, "cp2.service")].Key == "" && !p.endless {
			p.run(time.Millisecond)
		}
		p.standby.pool.Freeze(4 * time.Second) // the locks are set before it holds the volume
		p.run(20 * time.Millisecond)
		part := &registry.OperationPart{Volumes: []string{"cp2"}, Machine: string(p.primary.id), Source: "missing"}
		if p.beginOperation(p.ledgers["cp2"], &registry.Operation{Kind: operation.Restore, Parts: []*registry.OperationPart{part}}, nil); p.ledgers["cp2"].operation == nil {
			p.broken("the restore does not begin")
		} else if stop := p.ledgers["cp2"].operation.record.Stop; len(stop) != 1 {
			p.broken("the restore stops %v", stop)
		}
		p.wantOn(p.standby)
	})
}

func (w *world) liveWithOperations() {
	r := w.dice("operations")
	l := newLedger(pick(r, "cp2", "cp2", "cp3"), r.sometimes(5))
	l.vary(r)
	w.texts = status.NewFiles()
	restore := mishap{"volume restore", func(w *world, _ *machine) { w.snapshotAndRestore(l) }}
	w.after(20*time.Second+r.upTo(time.Minute), func() { restore.do(w, nil) })
	w.liveWithLedgers(false, []mishap{restore, {"volume move", func(w *world, to *machine) {
		if d := w.datasetNow(l.kind); d != nil && d.Phase == registry.DatasetPhase_DATASET_SERVING {
			w.beginOperation(l, &registry.Operation{Kind: operation.HandOver, To: string(to.id), Parts: []*registry.OperationPart{{Volumes: d.Volumes, Machine: d.Primary}}}, nil)
		}
	}}}, l)
}

// driver carries an operation out, on whichever machine leads.
type driver struct {
	*world
	ledger   *ledger
	record   *registry.Operation // as it was last written
	restores map[string]state    // the content of its snapshot, by volume
	before   registry.SnapshotID // the newest when it began to act

	phaseAt, changedAt, failedAt time.Time
	awaitsAnswer                 bool
}

// leaderView is what a machine knows that takes itself for the leader, and reaches the registry.
func (w *world) leaderView() *status.Snapshot {
	for _, m := range w.machines {
		if m.control && m.run != nil && !m.cut && !m.stalled {
			if p := status.New(m.run.mirror.View(), w.texts, status.Health{}, time.Now()); p.Leader == m.id {
				return p
			}
		}
	}
	return nil
}

// callReplicator makes a call of the API on a machine. Its answer may be lost.
func callReplicator[In, Out any](m *machine, call rpc.Call[In, Out], dataset string, in In, then func(Out, error)) {
	var out Out
	var err error = api.NoAnswer("%s does not answer", m.name)
	if m.run == nil || m.cut {
		m.after(time.Second, func() { then(out, err) })
		return
	}
	socket, lost := m.pool.calls, m.trouble.lose > 0 && m.dice("answer").sometimes(5)
	client := http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return socket.dial(ctx) }}
	body, _ := json.Marshal(in) // neither can fail with these arguments
	request, _ := http.NewRequest(call.Method, "http://keeper"+api.PathPrefix+strings.Replace(call.Path, "{dataset}", dataset, 1), bytes.NewReader(body))
	go func() {
		defer m.post(&question{who: m.name, text: "answer to " + call.Path, fate: func(*question) { m.after(latency, func() { then(out, err) }) }})
		answer, failed := client.RoundTrip(request)
		if failed != nil {
			return
		}
		defer answer.Body.Close()
		var refusal api.Error
		switch from := json.NewDecoder(answer.Body); {
		case lost, socket.open.Err() != nil, answer.StatusCode == http.StatusServiceUnavailable:
		case answer.StatusCode == http.StatusOK:
			err = from.Decode(&out)
		case from.Decode(&refusal) == nil:
			err = api.Conflict("%s", strings.ReplaceAll(refusal.Error.Message, m.root, ""))
		}
	}()
}

// snapshotAndRestore takes a snapshot, and restores it a while later if the primary has it then.
func (w *world) snapshotAndRestore(l *ledger) {
	name, d := w.datasetOf(l.kind)
	if d == nil {
		return
	}
	restore := func(s history.Snapshot) {
		d, states := w.datasetNow(l.kind), map[string]state{}
		for _, volume := range d.GetVolumes() {
			var there bool
			if states[volume], there = stateIn(w.machineOf(registry.MachineID(d.Primary)).pool.Store.Path("pool", name, "history", s.String(), volume)); !there {
				return
			}
		}
		part := &registry.OperationPart{Volumes: d.GetVolumes(), Machine: d.GetPrimary(), Source: s.String(), Term: d.GetTerm().GetCount()}
		w.beginOperation(l, &registry.Operation{Kind: operation.Restore, Parts: []*registry.OperationPart{part}}, states)
	}
	callReplicator(w.machineOf(registry.MachineID(d.Primary)), apicalls.LocalTakeSnapshotCall, name, api.SnapshotRequest{}, func(s history.Snapshot, err error) {
		if w.say("operator: volume snapshot %s: %v", name, err); err == nil {
			w.after(w.dice("regret").upTo(30*time.Second), func() { restore(s) })
		}
	})
}

func (w *world) beginOperation(l *ledger, o *registry.Operation, restores map[string]state) {
	p := w.leaderView()
	if p == nil || l.operation != nil || o.Kind == operation.Restore && !addUnits(p, o) {
		return
	}
	o.Id, o.Who, o.TimeoutMs = fmt.Sprint(registry.OperationIDPrefix, time.Since(w.began).Milliseconds()), "operator", time.Minute.Milliseconds()
	d := &driver{world: w, ledger: l, record: o, restores: restores, phaseAt: time.Now()}
	if step, err := operation.Begin(p, o); err == nil && d.apply(step) {
		l.operation = d
		d.drive()
	}
}

// addUnits returns false if the API would refuse the operation.
func addUnits(p *status.Snapshot, o *registry.Operation) bool {
	var volumes []api.Volume
	for _, name := range o.Volumes() {
		volumes = append(volumes, volumestatus.VolumesOf(p).List(name)...)
	}
	if len(volumes) == 0 {
		return false
	}
	units, err := volumemove.PlanUnits(p, volumes, volumes[0].Machine, true)
	if err != nil {
		return false
	}
	for _, u := range slices.DeleteFunc(units.Plan.Stop, unit.MakesVolume) {
		o.Stop = append(o.Stop, string(u))
	}
	return true
}

func (d *driver) drive() {
	if d.record.Ended() {
		d.ledger.operation = nil
		return
	}
	d.after(d.dice("drive").upTo(500*time.Millisecond), d.drive)
	p, o := d.view()
	if o == nil {
		return
	}
	step := operation.Plan(p, o, operation.Elapsed{InPhase: time.Since(d.phaseAt), Idle: time.Since(d.changedAt)})
	if !d.apply(step) && step.Task.Verb != "" && !d.awaitsAnswer {
		d.awaitsAnswer = true
		d.work(o, step.Task)
	}
}

// view returns no operation unless a leader has its latest record.
func (d *driver) view() (*status.Snapshot, *registry.Operation) {
	p, key := d.leaderView(), registry.OperationKey(d.record.Id)
	if p == nil || p.View.Unchanged(key).Modified != d.latest[key].Modified {
		return nil, nil
	}
	return p, volumestatus.Operation(p.View, d.record.Id)
}

func (d *driver) work(o *registry.Operation, t operation.Task) {
	m, part := d.machineOf(registry.MachineID(t.Machine)), o.Parts[t.Part]
	record := func(answer api.VolumeRestored, err error) {
		if d.awaitsAnswer = false; err == nil {
			d.failedAt = time.Time{}
		} else if d.failedAt.IsZero() {
			d.failedAt = time.Now()
		}
		if p, o := d.view(); o != nil && (answer.Done || err != nil) && operation.Plan(p, o, operation.Elapsed{}).Task == t {
			d.apply(operation.Record(p, o, t, operation.Result{Err: err, Kept: answer.Kept, Failing: time.Since(d.failedAt)}))
		}
	}
	in := api.VolumeRestore{ID: fmt.Sprintf("%s/%d/%d", o.Id, t.Part, t.Term), Volumes: part.Volumes, Snapshot: part.Source}
	switch {
	case t.Verb == operation.RestoreVolumes:
		callReplicator(m, apicalls.LocalRestoreCall, t.Dataset, in, record)
	case t.Verb == operation.RevertVolumes:
		callReplicator(m, volumecalls.LocalRevertCall, t.Dataset, in, record)
	case m.run == nil || m.cut:
		record(api.VolumeRestored{}, api.NoAnswer("%s does not answer", m.name))
	default:
		err := m.pool.onDisk.Lock(context.Background(), volumecalls.Lock{Operation: o.Id, Volumes: o.Volumes()})
		m.pool.Sync()
		record(api.VolumeRestored{Done: true}, err)
	}
}

// apply commits a step, and tells the rules what it has ordered.
func (d *driver) apply(step operation.Step) bool {
	if len(step.Ops) == 0 {
		return false
	}
	if _, err := d.commit(step.Preconditions, step.Ops); err != nil {
		return false
	}
	for _, op := range step.Ops {
		rec := registry.Record{Key: op.Key, Value: op.Value} // it was just encoded
		if name, is := strings.CutPrefix(op.Key, registry.UnitsPrefix); is {
			d.book.orders[unit.Name(name)], _ = registry.Decode[registry.Unit](rec)
		} else if op.Key == registry.OperationKey(d.record.Id) {
			next, _ := registry.Decode[registry.Operation](rec)
			d.follow(next)
		}
	}
	return true
}

func (d *driver) follow(next *registry.Operation) {
	was, l := d.record, d.ledger
	d.record, d.changedAt = next, time.Now()
	d.say("registry: %v %s is in %v, done %v, undone %v; %s; %s", next.Kind, next.Id, next.Phase, next.Parts[0].Done, next.Parts[0].Undone, next.Failure, next.Waits)
	if next.Phase != was.Phase {
		d.phaseAt = time.Now()
	}
	if was.Phase < operation.Act && next.Phase >= operation.Act {
		d.before = d.newestSnapshot()
	}
	if next.Phase != was.Phase || next.Parts[0].Done != was.Parts[0].Done {
		d.disturb()
	}
	if was.Phase >= operation.Start || next.Phase < operation.Start || next.Failure != "" {
		return
	}
	for _, volume := range slices.Sorted(maps.Keys(d.restores)) {
		for _, n := range l.lacks(d.restores[volume], l.current[volume]) {
			l.writes[n].excused, l.writes[n].undone = true, true
		}
		for _, n := range l.lacks(0, d.restores[volume]) {
			l.writes[n].undone = false
		}
		l.current[volume] = d.restores[volume]
	}
}

// disturb now and then follows a step with a fault, or with clusterctl volume cancel.
func (d *driver) disturb() {
	switch r := d.dice("disturb"); {
	case r.sometimes(8):
		d.after(r.upTo(500*time.Millisecond), func() {
			if p, o := d.view(); o != nil {
				step, _ := operation.Cancel(p, o, "operator", false) // it may be too late
				d.apply(step)
			}
		})
	case r.sometimes(8) && !d.ledger.faultless && time.Since(d.began) < copiesTroubled-10*time.Second:
		d.after(r.upTo(500*time.Millisecond), func() { d.strikePrimary(mishapCalled(pick(r, "power cut", "partition"))) })
	case r.sometimes(2):
		d.disturbTerm(d.ledger.kind)
	}
}

// mayHaveRestored says that a copy has the content of a restore that is not yet finished or undone.
// A lagging copy may have the same content, but from an earlier snapshot.
func (d *driver) mayHaveRestored(volume string, has state, origin string) bool {
	if d == nil || d.record.Phase != operation.Act && d.record.Phase != operation.Undo {
		return false
	}
	restored, is := d.restores[volume]
	lags := origin != "" && registry.ParseSnapshotID(origin).Compare(d.before) <= 0
	return is && has == restored && !lags
}

// newestSnapshot searches all machines' copies of the operation's dataset.
func (d *driver) newestSnapshot() (newest registry.SnapshotID) {
	name, _ := d.datasetOf(d.ledger.kind)
	for _, m := range d.machines {
		found, _ := os.ReadDir(m.pool.Store.Path("pool", name, "snapshots")) // it may have no copy
		for _, e := range found {
			if id := registry.ParseSnapshotID(e.Name()); id.Compare(newest) > 0 {
				newest = id
			}
		}
	}
	return newest
}

// operationsSettled checks that each operation has ended, and has left no unit stopped and no volume locked.
func (w *world) operationsSettled(l *ledger) {
	if l.operation != nil {
		w.broken("an operation never ends: %v", l.operation.record)
	}
	for _, u := range w.names {
		if w.unitNow(u).StoppedFor != "" {
			w.broken("an operation has left %s stopped", u)
		}
	}
	for _, m := range w.machines {
		if locks, _ := m.pool.Store.VolumeLocks().List(); m.on && len(locks) > 0 {
			w.broken("%s still has locks: %v", m.name, locks)
		}
	}
}

// isOperatedOn says that the API refuses to start a unit.
func (w *world) isOperatedOn(u unit.Name) bool {
	l := w.ledgers[kindOf(u)]
	return l != nil && l.operation != nil && l.operation.record.Exclusive()
}

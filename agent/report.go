package agent

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// view is all that is known of one unit here.
type view struct {
	want    *Desired // nil: no assignment
	has     Observed
	status  Status
	unitDir string
	frozen  string
	broken  string          // why its assignment or file can't be used
	reason  registry.Reason // why its last steps failed
	tried   uint64          // the generation whose steps were tried and failed
	gone    bool
	worked  bool // its run had ended well by then
	again   bool // it was stopped through no fault of its own, and is to be started again
	health  Health
	origin  registry.Origin
	images  map[string]string // the digests of those that it runs with, by name
}

// report returns what the cluster is told about a unit, nil for nothing.
func report(name unit.Name, v view, incarnation string) *registry.Observed {
	if v.want == nil && !v.has.Ours && v.broken == "" {
		return nil
	}
	o := &registry.Observed{
		Incarnation: incarnation,
		Unclaimed:   v.want == nil && v.has.Ours,
		Generation:  v.has.Done,
	}
	taken := ""
	if v.want != nil {
		o.Fenced, o.Granted = v.want.Fenced && !v.has.Unfenced, v.has.Granted
		taken = TakenBy(*v.want, v.has, name, v.unitDir)
		switch {
		case v.gone:
			o.Gone, o.Generation = true, v.want.Generation
			if v.worked {
				o.Result = "success"
			}
			return o
		case v.broken != "" || taken != "" || v.tried == v.want.Generation || !Fresh(*v.want, v.has):
			o.Generation = v.want.Generation
		}
	}
	o.SetCause(cmp.Or(registry.FailureReason(v.broken), v.reason))
	if taken != "" {
		o.SetCause(registry.FailureReason(registry.RefusalReason(registry.RuleNameTaken, taken)))
		return o // what runs under this name is not the cluster's
	}
	if o.Reason == "" && v.frozen != "" {
		o.SetCause(registry.FailureReason(v.frozen))
	}
	s := v.status
	o.File, o.Load, o.Active, o.Sub = string(v.has.File), s.Load, s.Active, s.Sub
	if !s.Loaded() && v.has.File != "" {
		// systemd forgets a unit that is neither running nor failed.
		o.Load, o.Active, o.Sub = cmp.Or(s.Load, "loaded"), "inactive", "dead"
	}
	if v.again && !running(o.Active) { // otherwise a new version would be blamed for it
		o.Active, o.Sub = "activating", "start"
		if v.tried != v.want.Generation { // it is not the unit's fault either that it waits
			o.SetCause(registry.FailureReason(cmp.Or(v.broken, v.frozen)))
		}
	}
	o.Images, o.Origin = v.images, int64(v.origin)
	o.MainPid, o.Result, o.ExitStatus, o.Restarts = s.MainPID, s.Result, s.ExitStatus, s.Restarts
	o.OomKills, o.LastOomUnixUs, o.OutOfMemory = s.OOMKills, micros(s.LastOOM), s.OutOfMemory
	if running(s.Active) {
		o.Health, o.HealthReason = v.health.Status, v.health.Why
		o.Frozen = s.Frozen
		o.OutputBlocked = s.OutputBlocked
	}
	o.MainStartUnixUs, o.SinceUnixUs = micros(s.MainStart), micros(s.Since)
	return o
}

func micros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

// reporter writes observations when they change: what somebody may wait for at
// once, the rest together with what follows soon. What can't be written now is
// kept, only the latest of each unit, and written when the registry answers again.
type reporter struct {
	store       registry.Records
	machine     registry.MachineID
	incarnation string
	log         *slog.Logger
	wake        chan struct{}
	urgent      chan struct{}
	ended       chan struct{} // ends the pause between writes: callers wait for a report, or a job has ended and must not run again

	mu          sync.Mutex
	waiting     map[unit.Name][]byte
	written     map[unit.Name][]byte      // nil until it was read
	forgotten   int                       // how often forget was called
	throttled   map[unit.Name]tokenBucket // of units that change unattended
	later       bool                      // what is held back of them is going to be written
	leaving     bool                      // everything is to be written now
	sending     map[unit.Name]bool        // in the transaction under way, and not forgotten since
	repairTimer *time.Timer               // when to see whether an older write came late
	listed      func([]unit.Name)         // called with all that the registry has, when that was looked at
}

func newReporter(store registry.Records, machine registry.MachineID, incarnation string, log *slog.Logger) *reporter {
	return &reporter{
		store: store, machine: machine, incarnation: incarnation, log: log, waiting: map[unit.Name][]byte{}, throttled: map[unit.Name]tokenBucket{},
		wake: make(chan struct{}, 1), urgent: make(chan struct{}, 1), ended: make(chan struct{}, 1),
		repairTimer: time.NewTimer(lateMax), listed: func([]unit.Name) {},
	}
}

// set says what is to be reported for a unit, at once or when there is more. Nil
// takes back what was not reported yet and forgets the unit; the
// leader deletes its record.
func (r *reporter) set(u unit.Name, o *registry.Observed, atOnce bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o == nil {
		delete(r.waiting, u)
		delete(r.written, u)
		delete(r.sending, u)
		delete(r.throttled, u)
		return
	}
	report := registry.Encode(o)
	if _, waits := r.waiting[u]; !waits && bytes.Equal(report, r.written[u]) {
		return // a flush of nothing would delay the next report by its pause
	}
	r.waiting[u] = report
	hook.Signal(r.wake)
	if atOnce {
		hook.Signal(r.urgent)
	}
}

// reportFirst reports the state of all units, before the machine counts as alive: a registry
// that was restored may not know that they run here, and would start them elsewhere.
func (a *Agent) reportFirst(ctx context.Context) {
	published := a.call(ctx, func() {
		for u, m := range a.units {
			a.publish(u, m)
		}
	})
	if published {
		retry(ctx, func() bool { return a.reporter.flush(ctx) == nil })
	}
}

// forget makes the reporter read again what the registry has.
func (r *reporter) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.written = nil
	r.forgotten++
}

const (
	coalesce = 100 * time.Millisecond
	// sameMoment lets the round that woke the reporter publish its other units. Without it, the
	// scheduler decides which of them share a write.
	sameMoment = 100 * time.Microsecond
	// lateMax is how long a write that nobody waits for any more may still be on its way:
	// an earlier clusterd's, or one that was not answered.
	lateMax = 10 * time.Second
)

func (r *reporter) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.repairTimer.C:
			if err := r.repairLateWrites(ctx); err != nil {
				r.repairTimer.Reset(retryMax)
			}
			continue
		case <-r.wake:
		}
		select {
		case <-ctx.Done():
			return
		case <-r.urgent:
		case <-time.After(coalesce):
		}
		backoff.Sleep(ctx, sameMoment)
		hook.Clear(r.wake, r.urgent)
		retry(ctx, func() bool { return r.flush(ctx) == nil })
		select {
		case <-ctx.Done():
			return
		case <-r.ended:
		case <-time.After(coalesce):
		}
	}
}

// flush writes all that waits. The error was logged.
func (r *reporter) flush(ctx context.Context) error {
	if err := r.read(ctx); err != nil {
		r.log.Debug("observed units not read", "error", err)
		return err
	}
	for {
		names, ops := r.batch()
		if len(ops) == 0 {
			return nil
		}
		call, cancel := context.WithTimeout(ctx, hook.AnswerMax)
		_, err := r.store.Commit(call, nil, ops)
		cancel()
		if err != nil {
			r.log.Debug("observed units not written", "units", len(ops), "error", err)
			r.repairTimer.Reset(lateMax)
			return err
		}
		r.mu.Lock()
		for i, u := range names {
			if r.written != nil && r.sending[u] {
				r.written[u] = ops[i].Value
			}
			if w, limited := r.throttled[u]; limited {
				r.throttled[u] = w.add(time.Now())
			}
			if r.sending[u] && bytes.Equal(r.waiting[u], ops[i].Value) {
				delete(r.waiting, u)
			}
		}
		r.mu.Unlock()
	}
}

// read learns what the registry has, so that another clusterd writes only what
// differs.
func (r *reporter) read(ctx context.Context) error {
	r.mu.Lock()
	known, forgotten := r.written != nil, r.forgotten
	r.mu.Unlock()
	if known {
		return nil
	}
	has, err := r.list(ctx)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.forgotten == forgotten { // otherwise the list may be out of date, and nothing counts as written
		r.written = has
	}
	r.repairTimer.Reset(lateMax)
	return nil
}

// list returns what the registry has of this machine's units.
func (r *reporter) list(ctx context.Context) (map[unit.Name][]byte, error) {
	call, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	snapshot, err := r.store.Range(call, registry.Prefix(registry.ObservedOf(r.machine)))
	if err != nil {
		return nil, err
	}
	has := map[unit.Name][]byte{}
	for _, rec := range snapshot.Records {
		has[unit.Name(strings.TrimPrefix(rec.Key, registry.ObservedOf(r.machine)))] = rec.Value
	}
	return has, nil
}

// repairLateWrites writes again what a late, older write has replaced, and the missing reports
// of units that run.
func (r *reporter) repairLateWrites(ctx context.Context) error {
	has, err := r.list(ctx)
	if err != nil {
		return err
	}
	r.listed(slices.Collect(maps.Keys(has)))
	r.mu.Lock()
	defer r.mu.Unlock()
	for u, reported := range r.written {
		value, there := has[u]
		if bytes.Equal(value, reported) || !there && !r.saysRunning(reported) {
			continue // the leader deletes what it no longer needs
		}
		if r.written[u] = value; !there {
			delete(r.written, u)
		}
		if r.waiting[u] == nil {
			r.waiting[u] = reported
		}
		hook.Signal(r.wake)
	}
	return nil
}

// saysRunning is false for a report from before this boot.
func (r *reporter) saysRunning(report []byte) bool {
	o, _ := registry.Decode[registry.Observed](registry.Record{Value: report})
	return running(o.GetActive()) && o.Incarnation == r.incarnation
}

// batch takes what one transaction may write, and drops what needs no writing.
func (r *reporter) batch() ([]unit.Name, []registry.Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var names []unit.Name
	var ops []registry.Op
	size := 0
	r.sending = map[unit.Name]bool{}
	for _, u := range slices.Sorted(maps.Keys(r.waiting)) {
		value := r.waiting[u]
		if old, ok := r.written[u]; ok && bytes.Equal(old, value) {
			delete(r.waiting, u)
			continue
		} else if ok && r.holdBack(u, old, value) {
			continue
		}
		if size += len(value); len(ops) == registry.OpsMin || len(ops) > 0 && size > registry.BatchBytes {
			break
		}
		names = append(names, u)
		r.sending[u] = true
		ops = append(ops, registry.Op{Key: registry.ObservedKey(r.machine, u), Value: value})
	}
	return names, ops
}

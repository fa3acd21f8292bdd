package agent

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook/secrets"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// stallWrites makes the agent's writes below a prefix hang for a while from now.
func (w *world) stallWrites(prefix string, d time.Duration) {
	w.stall.Store(&stall{prefix, time.Now().Add(d)})
}

type stall struct {
	prefix string
	until  time.Time
}

func (s slowStore) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	stall := s.stall.Load()
	stalled := stall != nil && len(ops) > 0 && strings.HasPrefix(ops[0].Key, stall.prefix)
	if stalled && !backoff.Sleep(ctx, time.Until(stall.until)) {
		return 0, ctx.Err()
	}
	return s.Store.Commit(ctx, preconditions, ops)
}

// wantDelayedStart fails if the unit's generation is ever reported with a reason: clusterctl and
// rollouts take that for the start's failure.
func (w *world) wantDelayedStart() {
	w.t.Helper()
	explained := false
	for range 60 {
		w.settle()
		seen := w.observed(web)
		if strings.Contains(seen, "generation 1: ") {
			w.t.Errorf("reported as failed: %s", seen)
			return
		}
		explained = explained || strings.Contains(seen, "generation 0: ")
	}
	if !explained {
		w.t.Error("no reason for the delay was reported")
	}
	w.want("in the end", w.observed(web), "loaded/active/running generation 1")
}

func TestSlowReportOfAVolumeFailsNoStart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.volumes = &fakeVolumes{}
		w.manager.lag = 3 * time.Second // the start is reported before its worker returns
		w.start()
		w.stallWrites(registry.VolumesPrefix, 12*time.Second)
		w.assign(web, "\nExecStart=nsrun run -v pgdata:/data postgres", registry.Target_LAUNCHED, 1)
		w.wantDelayedStart()
		_ = w.stop()
	})
}

func TestSlowSecretsFailNoStart(t *testing.T) {
	for _, silence := range []error{context.DeadlineExceeded, api.NoAnswer("the cluster store is slow")} {
		inWorld(t, func(t *testing.T, w *world) {
			back := time.Now().Add(12 * time.Second)
			w.secrets = func(context.Context, unit.Name) (map[string]secrets.Secret, error) {
				if time.Now().Before(back) {
					return nil, silence
				}
				return map[string]secrets.Secret{"key": {Revision: 1}}, nil
			}
			w.start()
			w.assignSecret("LoadCredential=key\n", registry.Target_LAUNCHED, 1, map[string]uint64{"key": 1}, 0)
			w.wantDelayedStart()
			_ = w.stop()
		})
	}
}

// A disk that fills quickly changes the machine's record just when writes are slow.
func TestSlowWriteOfAFactFencesNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences()
		w.settle() // at the moment 0, the time counts as unknown
		w.start()
		defer func() { _ = w.stop() }()
		w.stallWrites(registry.MachinesPrefix, time.Minute)
		w.running.SetCondition(Condition{DiskPercent: 91})
		for second := range 70 {
			if w.settle(); !w.fence.Held() {
				t.Fatalf("fenced after %d s, although the lease is renewed", second)
			}
		}
		m, _, err := readRecord[registry.Machine](t.Context(), w.store, registry.MachineKey(me))
		if err != nil || m.DiskPercent != 91 {
			t.Errorf("the machine's record: %v, %v", m, err)
		}
	})
}

// Without that record the cluster moves the machine's units, whatever becomes of its lease.
func TestLeaseWithoutAnAliveRecordFences(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences()
		w.settle() // at the moment 0, the time counts as unknown
		w.start()
		w.stallWrites("", time.Minute)
		w.running.SetCondition(Condition{DiskPercent: 91})
		w.settle()
		w.commit(registry.Op{Delete: registry.Single(registry.AliveKey(me))})
		if time.Sleep(10 * time.Second); w.fence.Held() {
			t.Error("fenced units may still run")
		}
		_ = w.stop()
	})
}

// A fenced unit starts again in a generation that was done before.
func TestDelayEndsWhenTheUnitRunsAgain(t *testing.T) {
	for err, want := range map[error]bool{fence.ErrNoLease: true, errors.New("no such image"): false} {
		m := managed{want: &Desired{Generation: 2}, doneBefore: 2, working: true}
		m.failed(err)
		if m.delayIsOver(entry{Done: 2}) {
			t.Errorf("%v: forgotten before the unit runs", err)
		}
		m.state.Active = "active"
		if got := m.delayIsOver(entry{Done: 2}); got != want {
			t.Errorf("%v: forgotten once the unit runs: %v", err, got)
		}
	}
}

package operation

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

func (b bench) rows() *registry.Dataset { return status.Datasets(b.now().View)["rows"].Dataset }

func (b bench) changeRows(change func(*registry.Dataset)) {
	d := b.rows()
	change(d)
	b.put(registry.DatasetKey("rows"), d)
}

// untilTask stores the steps before the next task.
func (b bench) untilTask() Task {
	b.Helper()
	for range 100 {
		p := b.now()
		step := Plan(p, volumestatus.Operation(p.View, "op-1"), Elapsed{})
		if b.commit(step, nil); step.Task.Verb != "" {
			return step.Task
		}
	}
	b.Fatalf("no task comes: %v", volumestatus.Operation(b.now().View, "op-1"))
	return Task{}
}

func (b bench) answer(err error) {
	task, p := b.untilTask(), b.now()
	b.commit(Record(p, volumestatus.Operation(p.View, "op-1"), task, Result{Err: err}), nil)
}

// rescuing has lost a, and b is about to download the backup.
func rescuing(t *testing.T) bench {
	b, o := newBench(t), ofRows(RestoreBackup)
	b.put(registry.DatasetKey("rows"), &registry.Dataset{Volumes: []string{"rows"}, Users: o.Stop, Primary: "a"})
	b.dbIs("b", "activating") // as after the removal of a; it never confirms a stop
	b.remove(registry.AliveKey("a"))
	o.Parts[0].Lost, o.Parts[0].Waiting, o.Stop = true, o.Stop, nil
	b.commit(Begin(b.now(), o))
	b.waitsIn(Prepare, 0)
	b.changeRows(func(d *registry.Dataset) { d.Rescue.Machine, d.Standbys = "b", []string{"b"} })
	return b
}

func TestSecondDownloadFailsBeforeAnyUnitStops(t *testing.T) {
	b, o := newBench(t), ofRows(RestoreBackup)
	o.Parts = append(o.Parts, &registry.OperationPart{Volumes: []string{"wal"}, Machine: "b"})
	for _, part := range o.Parts {
		b.put(registry.DatasetKey(part.Volumes[0]), &registry.Dataset{Volumes: part.Volumes, Primary: part.Machine})
	}
	b.commit(Begin(b.now(), o))
	b.answer(nil)
	b.answer(errors.New("wrong password"))
	o = b.waitsIn(Ended, 0)
	if o.Parts[0].DownloadedOn != "a" || o.Parts[0].Done || len(o.Locks) > 0 || b.db().Generation != 1 {
		t.Errorf("the unit is %v after %v", b.db(), o)
	}
}

func TestLostVolumeIsRestoredElsewhere(t *testing.T) {
	b := rescuing(t)
	b.put(registry.LossKey("a"), &registry.Loss{Volumes: []*registry.LostVolume{{Name: "rows"}, {Name: "other"}}})
	if o := b.waitsIn(Stop, 0); !b.rows().Rescue.Ready || !o.Locks["b"] || b.db().Target != registry.Target_LOADED {
		t.Fatalf("before the take-over: %v; %v", o, b.db())
	}
	b.changeRows(func(d *registry.Dataset) { d.Primary, d.Standbys, d.Rescue = "b", nil, nil })
	o := b.waitsIn(Ended, 0)
	loss := registry.Lookup[registry.Loss](b.now().View, registry.LossKey("a"))
	if o.Failure != "" || b.db().Target != registry.Target_LAUNCHED || len(loss.Volumes) != 1 {
		t.Errorf("%v; %v; still lost: %v", o, b.db(), loss)
	}
}

func TestFailedRescueLeavesTheVolumeToItsPrimary(t *testing.T) {
	for words, fault := range map[string]func(bench){
		"damaged":           func(b bench) { b.answer(errors.New("damaged")) },
		"has returned":      func(b bench) { b.put(registry.AliveKey("a"), &registry.Alive{}) },
		"b does not answer": func(b bench) { b.remove(registry.AliveKey("b")) },
		"canceled": func(b bench) {
			b.commit(Cancel(b.now(), volumestatus.Operation(b.now().View, "op-1"), "eve", false))
		},
		"timed out": func(b bench) { b.waitsIn(Stop, 0) },
	} {
		b := rescuing(t)
		fault(b)
		o, d := b.waitsIn(Ended, time.Hour), b.rows()
		if !strings.Contains(o.Failure, words) || d.Rescue != nil || !slices.Equal(d.Members(), []string{"a"}) || b.db().Target != registry.Target_LAUNCHED {
			t.Errorf("%s: %v; %v", words, o, d)
		}
	}
}

func TestPlainVolumeEntersThePoolAfterTheStop(t *testing.T) {
	b, o := newBench(t), ofRows(RestoreBackup)
	o.Parts[0].Plain = true
	b.dbIs("a", "active")
	b.commit(Begin(b.now(), o))
	if b.waitsIn(Stop, 0); b.rows() != nil {
		t.Fatal("it is copied while its unit writes")
	}
	b.dbIs("a", "inactive")
	b.waitsIn(Stop, 0)
	b.put(registry.ReplicaReportsOf("a")+"rows", &registry.DatasetReplica{Term: b.rows().Term})
	if o = b.waitsIn(Ended, 0); o.Failure != "" || !o.Parts[0].Done {
		t.Error(o)
	}
}

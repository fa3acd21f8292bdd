package agent

import (
	"context"
	"errors"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/volumes/replica"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// replicaTenant is the hook of replicated volumes, without its pool and its service.
type replicaTenant struct{ *replica.Hook }

func (replicaTenant) Run(context.Context)         {}
func (replicaTenant) ReportFirst(context.Context) {}

// A unit with a .volume file learns of its volumes only from its assignment, and at any time.
func TestEvictionFollowsAssignedVolumes(t *testing.T) {
	const restart = "restart"
	const pooled = "pooled"
	const plain = "plain"
	text := []byte("[Unit]\nRequires=data-volume.service\n[Service]\nExecStart=/bin/true\n")
	for _, tt := range []struct {
		name     string
		steps    []string
		mayStart bool
	}{
		{name: "the volume got copies after the unit was loaded", steps: []string{plain, pooled}},
		{name: "the earlier clusterd saved no volumes", steps: []string{plain, restart, pooled}},
		{name: "the earlier clusterd saved them", steps: []string{plain, pooled, restart}},
		{name: "its next start has another volume", steps: []string{plain, pooled, plain, restart}, mayStart: true},
	} {
		test := func(t *testing.T, w *world) {
			w.fences()
			w.tenant = func(env hook.Env) hook.Hook { return replicaTenant{replica.New(env, "", "", nil, nil)} }
			w.commit(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
			w.start()
			defer func() { _ = w.stop() }()
			for _, step := range tt.steps {
				if step == restart {
					_ = w.stop()
					w.start()
					continue
				}
				a := &registry.Assignment{File: string(unit.HashOf(text)), Target: registry.Target_LOADED, Generation: 1}
				if step == pooled {
					a.Pooled = []string{"data"}
				}
				w.put(registry.AssignmentKey(me, web), a)
				w.settle()
			}
			order := &registry.Dataset{Volumes: []string{"data"}, Primary: "m2", Term: &registry.Term{Epoch: 1}}
			w.put(registry.ReplicaOrdersOf(me)+"data", order)

			f := w.running.presence.fence
			if gone, err := f.gone(t.Context(), []unit.Name{web}); len(gone) != 1 || err != nil {
				t.Errorf("the unit may run on discarded data: gone are %v, %v", gone, err)
			}
			err := f.allow(t.Context(), web, fence.Permit{Binding: fence.ToMachine}, true)
			isAsWanted := tt.mayStart && err == nil || !tt.mayStart && errors.Is(err, hook.ErrDelayed)
			if !isAsWanted {
				t.Errorf("its start gets %v", err)
			}
		}
		t.Run(tt.name, func(t *testing.T) { inWorld(t, test) })
	}
}

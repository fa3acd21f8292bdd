package ingressstatus

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestVersionOfACopyChangesOnlyWithItsRun(t *testing.T) {
	version := func(file, digest string, secret uint64) *registry.UnitVersion {
		return &registry.UnitVersion{
			File: file, Images: map[string]string{"web": digest}, Secrets: map[string]uint64{"env": secret},
		}
	}
	before := version("f1", "d1", 1)
	for name, next := range map[string]*registry.UnitVersion{
		"file": version("f2", "d1", 1), "image": version("f1", "d2", 1), "secret": version("f1", "d1", 2), "restart": before,
	} {
		u := &registry.Unit{
			File: next.File, Images: next.Images, Secrets: next.Secrets, Generation: 2,
			Rollout: &registry.Rollout{Generation: 2, Before: before},
		}
		assigned := &registry.Assignment{Generation: 2, Secrets: next.Secrets}
		waiting := runningVersion(u, &registry.Assignment{Generation: 1, Secrets: before.Secrets},
			&registry.Observed{Generation: 1, Images: before.Images}, before.File)
		pulled := runningVersion(u, assigned, &registry.Observed{Generation: 1, Images: next.Images}, before.File)
		done := runningVersion(u, assigned, &registry.Observed{Generation: 2, Images: next.Images}, next.File)
		changes := next != before
		if pulled != waiting || waiting.Outgoing != changes {
			t.Errorf("%s: the old run is %v, and after the pull %v", name, waiting, pulled)
		}
		if done.Outgoing || (done.ID != waiting.ID) != changes {
			t.Errorf("%s: the new run is %v after %v", name, done, waiting)
		}
	}
}

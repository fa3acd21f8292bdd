package server

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func TestStopForVolumesLastsUntilTheNextChange(t *testing.T) {
	r := newRig(t)
	const name = "web.service"
	r.mustSubmit(web, api.TargetLaunched, name)
	stop := func(why string, volumes ...string) {
		_, err := r.client.Apply(r.ctx, api.Apply{Why: why, VolumeMove: volumes, Changes: []api.Change{{Name: name, Target: api.TargetLoaded}}})
		must(t, err)
	}
	want := func(after, volumes string) {
		u, err := r.client.Unit(r.ctx, name)
		must(t, err)
		if got := strings.Join(u.StoppedForVolumes(), " "); got != volumes {
			t.Errorf("after %s: stopped for %q, want %q", after, got, volumes)
		}
	}
	stop("any words", "a", "b")
	want("a move's stop", "a b")
	stop("")
	want("another stop", "")
	stop("", "a")
	changed := r.unit(name)
	changed.Generation++
	r.put(registry.UnitKey(name), changed)
	want("a later change that keeps the field", "")
}

package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// TestNewImagesAreANewVersion: the text stays, images that aren't named keep their digests,
// and the unit can go back. What is not a digest, or of another text, changes nothing.
func TestNewImagesAreANewVersion(t *testing.T) {
	r := newRig(t)
	a, b := "sha256:"+strings.Repeat("a", 64), "sha256:"+strings.Repeat("b", 64)
	hash := r.mustSubmit("[Container]\nImage=app\n", "launched", "web.service").Units[0].Hash
	noted := r.unit("web.service")
	registry.NoteImages(noted, map[string]string{"app": a, "other": a}, false)
	r.put(registry.UnitKey("web.service"), noted)

	apply := func(c api.Change) string {
		c.Name, c.Existing = "web.service", true
		if _, err := r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{c}}); err != nil {
			return fmt.Sprintf("exit %d", api.ExitCode(err))
		}
		u := r.unit("web.service")
		way := "at once"
		if u.Rollout != nil {
			way = "back to " + u.Rollout.Before.Images["app"][:8]
		}
		return fmt.Sprintf("version %d, app %.8s, other %.8s, restarted %v, %s", u.Number, u.Images["app"], u.Images["other"], u.RestartGeneration == u.Generation, way)
	}
	for _, tt := range []struct {
		name   string
		change api.Change
		want   string
	}{
		{"not a digest", api.Change{Images: map[string]string{"app": "latest"}}, "exit 2"},
		{"a text that the unit had before", api.Change{File: "another", Images: map[string]string{"app": b}}, "exit 1"},
		{"the same image", api.Change{File: hash, Images: map[string]string{"app": a}}, "version 1, app sha256:a, other sha256:a, restarted false, at once"},
		{"another image", api.Change{File: hash, Images: map[string]string{"app": b}}, "version 2, app sha256:b, other sha256:a, restarted true, back to sha256:a"},
		{"one that goes by its name", api.Change{File: hash, Images: map[string]string{"app": ""}}, "version 3, app , other sha256:a, restarted true, back to sha256:a"},
	} {
		if got := apply(tt.change); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

// The question about a newer image goes to a machine that has the unit and is alive.
func TestUpdatesAskNoMachineThatIsDown(t *testing.T) {
	r := newRig(t)
	r.mustSubmit("[Container]\nImage=example.org/app\nAutoUpdate=registry\n", "launched", "web.service")
	r.machine(machineA, "one", "")
	r.alive(machineA)
	r.machine(machineB, "two", "")
	r.assign(machineB, "web.service", registry.Target_LAUNCHED)
	list, err := r.client.Updates(r.ctx)
	if err != nil || len(list.Updates) != 1 || !golden.Equal(t, list.Updates[0].Error, "pin:nobody-to-ask") {
		t.Fatalf("got %v, %v; want that no machine is asked", list, err)
	}
}

package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

const runsApp = "[Container]\nImage=app:1\n"

func pushedDigest(n int) string { return "sha256:" + strings.Repeat(fmt.Sprint(n), 64) }

// pushApp records the nth push of app:1.
func (r *rig) pushApp(set string, n int) {
	i := &registry.Image{Name: "docker.io/library/app:1", Digest: pushedDigest(n), Set: set, Copies: 1, Number: uint64(n)}
	r.put(registry.ImageKey(images.ID(i)), i)
}

// pushOf returns the number of the push that a unit is pinned to; empty: none.
func (r *rig) pushOf(name unit.Name) string {
	return fmt.Sprintf("%.1s", strings.TrimPrefix(registry.Pinned(r.unit(name))["app:1"], "sha256:"))
}

func TestPushed_Changes(t *testing.T) {
	restart := api.Change{Target: api.TargetLaunched, Restart: true}
	for _, tt := range []struct {
		name, text string
		early      bool // it is started before the first push
		change     api.Change
		want       string // its push before and after the change, which follows a second push
	}{
		{"a restart keeps the digest", runsApp, false, restart, "1 1"},
		{"a restart pins a unit without a digest", runsApp, true, restart, " 2"},
		{"a stop pins nothing", runsApp, true, api.Change{Target: api.TargetLoaded}, " "},
		{"new secrets keep the digest", runsApp, false, api.Change{NewSecrets: true}, "1 1"},
		{"it asks for the latest", runsApp, false, api.Change{NewImages: true}, "1 2"},
		{"it names a digest", runsApp, false, api.Change{NewImages: true, Images: map[string]string{"app:1": pushedDigest(7)}}, "1 7"},
		{"Pull=always takes the latest at a restart", runsApp + "Pull=always\n", false, restart, "1 2"},
		{"Pull=never keeps the machine's", runsApp + "Pull=never\n", false, api.Change{NewImages: true}, " "},
		{"a mount", "[Container]\nImage=other\nMount=type=image,source=app:1,target=/app\n", false, api.Change{NewImages: true}, "1 2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			if !tt.early {
				r.pushApp("", 1)
			}
			r.mustSubmit(tt.text, api.TargetLaunched, "web.service")
			before := r.pushOf("web.service")
			r.pushApp("", 2)
			r.pushApp("other", 3)
			tt.change.Name = "web.service"
			applied, err := r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{tt.change}})
			must(t, err)
			u, after := r.unit("web.service"), r.pushOf("web.service")
			if got := before + " " + after; got != tt.want || before != after && (u.Number != 2 || u.RestartGeneration != u.Generation) {
				t.Errorf("got %q and %v; want %q, and a restart with a new version if they differ", got, u, tt.want)
			}
			if old := applied.Units[0].OldImages; (len(old) > 0) != (after != "2" && !strings.Contains(tt.text, "never")) {
				t.Errorf("with push %q its old images are %v", after, old)
			}
		})
	}
}

func TestPushed_InstancesAndVersions(t *testing.T) {
	r := newRig(t)
	r.pushApp("", 1)
	r.mustSubmit(runsApp, "", "web@.service")
	r.change(api.Change{Name: "web@.service", Set: "shop"})
	r.pushApp("shop", 2)
	for _, step := range []struct {
		change api.Change
		want   string
	}{
		{api.Change{Name: "web@1.service", Target: api.TargetLaunched}, "1"}, // its template's
		{api.Change{Name: "web@1.service", NewImages: true}, "2"},            // of its template's set
		{api.Change{Name: "web@1.service", Version: 1}, "1"},
	} {
		if said := r.change(step.change); r.pushOf(step.change.Name) != step.want {
			t.Errorf("%+v: got %s with push %q; want %s", step.change, said, r.pushOf(step.change.Name), step.want)
		}
	}
}

// A release under way is joined only if it has the same pushes.
func TestPushed_Release(t *testing.T) {
	r := newRig(t)
	c := r.as(pki.Operator, "ada")
	r.mustSubmit(runsApp, api.TargetLaunched, "web.service")
	for i, step := range []struct{ push, release int }{{0, 1}, {1, 2}, {1, 2}, {2, 3}} {
		want := ""
		if step.push > 0 {
			r.pushApp("shop", step.push)
			want = pushedDigest(step.push)
		}
		released, err := api.ReleaseCall.At("shop").Do(t.Context(), c, releaseOf("web.service", runsApp))
		must(t, err)
		list, err := api.ReleaseUnitsCall.At("shop").At(fmt.Sprint(released.Release.Number)).Do(t.Context(), c, api.None{})
		must(t, err)
		if got := list.Units[0].Images["app:1"]; got != want || released.Release.Number != uint64(step.release) {
			t.Errorf("step %d: release %d has %q; want %d with %q", i, released.Release.Number, got, step.release, want)
		}
	}
	if apps.Has(&registry.UnitVersion{}, &registry.UnitVersion{Images: map[string]string{"app:1": pushedDigest(1)}}) {
		t.Error("a release would leave a unit without a digest as it is")
	}
}

// The unit's machine is down, so no image registry can have been asked.
func TestPushed_AutoUpdate(t *testing.T) {
	r := newRig(t)
	r.pushApp("", 1)
	r.mustSubmit(runsApp+"AutoUpdate=local\n", api.TargetLaunched, "web.service")
	r.machine(machineB, "two", "")
	r.assign(machineB, "web.service", registry.Target_LAUNCHED)
	r.pushApp("", 2)
	list, err := r.client.Updates(r.ctx)
	must(t, err)
	if u := list.Updates[0]; u.Error != "" || u.Present != pushedDigest(1) || u.Newest != pushedDigest(2) {
		t.Errorf("got %+v", u)
	}
}

func TestPushed_CommandLineIsWarnedOf(t *testing.T) {
	r := newRig(t)
	r.pushApp("", 1)
	for text, want := range map[string]int{"[Service]\nExecStart=/usr/bin/docker run --pull=never app:1\n": 1, runsApp: 0} {
		notes := r.mustSubmit(text, "", unit.Name(fmt.Sprintf("web%d.service", want))).Notes
		if got := strings.Count(strings.Join(notes, "\n"), "app:1@"+pushedDigest(1)); got != want {
			t.Errorf("%q: got the notes %q", text, notes)
		}
	}
}

func TestPushed_Commands(t *testing.T) {
	const run = "[Service]\nExecStart=/usr/bin/docker run --rm "
	const inShell = "[Service]\nExecStart=/bin/sh -c 'exec docker run --rm app:1'\n"
	restart := api.Change{Target: api.TargetLaunched, Restart: true}
	for _, tt := range []struct {
		name, text string
		early      bool // it is started before the first push
		change     api.Change
		want       string // its push before and after the change, which follows a second push
	}{
		{"a restart keeps the digest", run + "app:1\n", false, restart, "1 1"},
		{"it asks for the latest", run + "app:1\n", false, api.Change{NewImages: true}, "1 2"},
		{"in a shell", inShell, false, api.Change{NewImages: true}, "1 2"},
		{"beside a section", "[Service]\nExecStartPre=nsrun run app:1\n[Container]\nImage=other\n", false, restart, "1 1"},
		{"--pull=always takes the latest at a restart", run + "--pull=always app:1\n", false, restart, "1 2"},
		{"--pull=never keeps the machine's", run + "--pull=never app:1\n", false, restart, " "},
		{"a push changes no running unit", run + "app:1\n", true, api.Change{NewSecrets: true}, " "},
		{"until it is restarted", run + "app:1\n", true, restart, " 2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			if !tt.early {
				r.pushApp("", 1)
			}
			r.mustSubmit(tt.text, api.TargetLaunched, "web.service")
			before := r.pushOf("web.service")
			r.pushApp("", 2)
			r.pushApp("other", 3)
			tt.change.Name = "web.service"
			applied, err := r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{tt.change}})
			must(t, err)
			after := r.pushOf("web.service")
			isLocal := strings.Contains(tt.text, "never")
			if got := before + " " + after; got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
			if old := applied.Units[0].OldImages; (len(old) > 0) != (after != "2" && !isLocal) {
				t.Errorf("with push %q its old images are %v", after, old)
			}
			if warns := verdictOn("the pushed", applied.Notes, nil) == "warns"; warns != isLocal {
				t.Errorf("its notes are %q", applied.Notes)
			}
		})
	}
}

func TestPushed_AShellsImageStaysForARollback(t *testing.T) {
	r := newRig(t)
	r.pushApp("", 1)
	r.mustSubmit("[Service]\nExecStart=/bin/sh -c 'docker run app:1'\n", api.TargetLaunched, "web.service")
	r.pushApp("", 2)
	r.change(api.Change{Name: "web.service", NewImages: true})
	_, err := api.RemoveImageCall.Do(r.ctx, r.client, api.ImageRemoval{Name: "app:1@" + pushedDigest(2)})
	if err == nil || !strings.Contains(err.Error(), "web.service") {
		t.Errorf("the removal of its image: %v", err)
	}
	r.change(api.Change{Name: "web.service", Version: 1})
	if got := r.pushOf("web.service"); got != "1" {
		t.Errorf("after the rollback it has push %q", got)
	}
}

func TestPushed_ACommandTakesNoPulledTag(t *testing.T) {
	r := newRig(t)
	must(t, r.pullApp(r.client, "shop", 1))
	r.mustApplyAll(intoSet("shop", "web.service", "[Service]\nExecStart=/usr/bin/docker run app:1\n"))
	if got := r.pushOf("web.service"); got != "" {
		t.Errorf("it has the digest %q", got)
	}
}

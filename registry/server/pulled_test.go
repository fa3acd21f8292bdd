package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

func (r *rig) pullApp(c *api.Client, set string, n int) error {
	return api.RecordTagCall.Send(r.ctx, c, api.ImageTag{Name: "app:1", Set: set, Digest: pushedDigest(n)})
}

func TestPulled_Changes(t *testing.T) {
	for _, tt := range []struct{ name, more, steps, want string }{
		{"a pull changes no unit", "", "pull", "1"},
		{"the next apply takes it", "", "pull apply", "2"},
		{"a restart does not", "", "pull restart", "1"},
		{"not even with Pull=always", "Pull=always\n", "pull restart", "1"},
		{"Pull=never keeps the machine's", "Pull=never\n", "pull apply", ""},
		{"a new text keeps it", "", "pull apply edit", "2"},
		{"so does a unit that comes back", "", "pull apply destroy edit", "2"},
		{"another set's pull doesn't count", "", "foreign apply", "1"},
		{"a push comes first", "", "push pull apply", "5"},
		{"a rollback lasts", "", "pull apply back apply edit apply", "1"},
		{"until the next pull", "", "pull apply back pull apply", "2"},
		{"an auto-update lasts", "", "pull apply auto edit apply", "3"},
		{"a pull can be taken back", "", "pull forget apply", "1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			const web = "web.service"
			r := newRig(t)
			change := func(c api.Change, text string) {
				files := map[unit.Hash][]byte{}
				if c.Name = web; text != "" {
					c.File, c.Replace, c.Set, c.Target = unit.HashOf([]byte(text)), true, "shop", api.TargetLaunched
					files[c.File] = []byte(text)
				}
				_, err := r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{c}, Files: files})
				must(t, err)
			}
			must(t, r.pullApp(r.client, "shop", 1))
			change(api.Change{}, runsApp+tt.more)
			changes := map[string]api.Change{"apply": {NewImages: true}, "restart": {Restart: true}, "back": {Version: 1},
				"destroy": {Target: api.TargetGone}, "auto": {Images: map[string]string{"app:1": pushedDigest(3)}}}
			for step := range strings.FieldsSeq(tt.steps) {
				switch r.clock.move(time.Second); step {
				case "pull":
					must(t, r.pullApp(r.client, "shop", 2))
				case "foreign":
					must(t, r.pullApp(r.client, "blog", 2))
				case "push":
					r.pushApp("", 5)
				case "edit":
					change(api.Change{}, runsApp+"Exec=other\n")
				case "forget":
					must(t, api.RemoveImageCall.Send(r.ctx, r.client, api.ImageRemoval{Name: "app:1", Set: "shop"}))
				default:
					change(changes[step], "")
				}
			}
			if got := r.pushOf(web); got != tt.want {
				t.Errorf("after %s it has the image %q, want %q", tt.steps, got, tt.want)
			}
		})
	}
}

func TestPulled_Deployer(t *testing.T) {
	r := newRig(t)
	r.applyTo("shop", "shop-web.service", runsApp)
	ci := r.deployer("shop")
	for in, want := range map[api.ImageTag]int{
		{Name: "app:1", Set: "shop", Digest: pushedDigest(1)}:                  0,
		{Name: "app:1", Set: "blog", Digest: pushedDigest(1)}:                  api.ExitRefused,
		{Name: "app:1", Digest: pushedDigest(1)}:                               api.ExitUsage,
		{Name: "app:1", Set: "shop", Digest: "latest"}:                         api.ExitUsage,
		{Name: "app@" + pushedDigest(2), Set: "shop", Digest: pushedDigest(1)}: api.ExitUsage,
	} {
		if err := api.RecordTagCall.Send(r.ctx, ci, in); api.ExitCode(err) != want {
			t.Errorf("%+v: got %v, want the exit code %d", in, err, want)
		}
	}
	if err := api.LookUpTagCall.Send(r.ctx, ci, api.ImageTag{Name: "app:1", Set: "blog"}); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a look-up for another set: %v", err)
	}
	must(t, r.pullApp(r.client, "blog", 2))
	units, err := ci.UnitsOfSet(r.ctx, "shop")
	must(t, err)
	if got := fmt.Sprint(units.Units[0].OldImages); got != "[app:1]" {
		t.Errorf("its plan sees the old images %s", got)
	}
	list, err := api.ImagesCall.Do(r.ctx, ci, api.None{})
	must(t, err)
	if seen := fmt.Sprint(list.Images); !strings.Contains(seen, pushedDigest(1)) || strings.Contains(seen, pushedDigest(2)) {
		t.Errorf("it sees %+v", list.Images)
	}
}

// The job of a timer has no digest before the first pull. It must not keep the image of a release that fails.
func TestPulled_WayBack(t *testing.T) {
	r := newRig(t)
	r.applyTo("shop", "web.service", runsApp)
	r.applyTo("shop", "nightly.service", runsApp)
	r.change(api.Change{Name: "web.service", Images: map[string]string{"app:1": pushedDigest(1)}})
	must(t, r.pullApp(r.client, "shop", 2))
	request := releaseOf("web.service", runsApp)
	request.Units = append(request.Units, releaseOf("nightly.service", runsApp).Units...)
	must(t, api.ReleaseCall.At("shop").Send(r.ctx, r.client, request))
	p, err := r.server.control.Load().env.Fresh(r.ctx)
	must(t, err)
	content, _ := apps.Content(p.View, apps.Latest(registry.Lookup[registry.Set](p.View, registry.SetKey("shop"))))
	got := ""
	for name, u := range apps.Units(content) {
		got += fmt.Sprintf("%s %.8s>%.8s ", name, u.Before.Version.Images["app:1"], u.Want.Version.Images["app:1"])
	}
	if strings.Count(got, "sha256:1>sha256:2") != 2 {
		t.Errorf("got %s", got)
	}
}

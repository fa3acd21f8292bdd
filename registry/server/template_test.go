package server

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// TestTemplatesNewText: which instance takes the new text of its template, and when.
func TestTemplatesNewText(t *testing.T) {
	const one, two, three, own = "[Service]\nExecStart=/bin/one\n", "[Service]\nExecStart=/bin/two\n", "[Service]\nExecStart=/bin/three\n", "[Service]\nExecStart=/bin/own\n"
	for _, tt := range []struct {
		name           string
		target, active string // of the instance before; no active: not reported
		sub            string
		text           string // of the instance, other than the template's first
		change         api.Change
		want           string
		behind         bool // after it
	}{
		{"restarted", "launched", "active", "running", "", api.Change{Restart: true}, three, false},
		{"started when new here", "inactive", "", "", "", api.Change{Target: "launched"}, three, false},
		{"started while it runs", "launched", "active", "running", "", api.Change{Target: "launched"}, one, true},
		{"started after it failed", "launched", "failed", "failed", "", api.Change{Target: "launched"}, three, false},
		{"started between two of its failures", "launched", "activating", "auto-restart", "", api.Change{Target: "launched"}, three, false},
		{"started after a stop", "loaded", "inactive", "dead", "", api.Change{Target: "launched"}, three, false},
		{"placed", "inactive", "", "", "", api.Change{Target: "loaded"}, three, false},
		{"stopped", "launched", "active", "running", "", api.Change{Target: "loaded", Existing: true}, one, true},
		{"restarted with a text of its own", "launched", "active", "running", own, api.Change{Restart: true}, own, false},
		{"restarted with the template's second text", "launched", "active", "running", two, api.Change{Restart: true}, three, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			r.mustSubmit(one, "", "web@.service")
			r.mustSubmit(one, tt.target, "web@1.service")
			replace := func(name unit.Name, text string) {
				t.Helper()
				hash := unit.HashOf([]byte(text))
				if _, err := r.client.Apply(r.ctx, api.Apply{Files: map[unit.Hash][]byte{hash: []byte(text)}, Changes: []api.Change{{Name: name, File: hash, Replace: true}}}); err != nil {
					t.Fatal(err)
				}
			}
			replace("web@.service", two)
			if tt.text != "" {
				replace("web@1.service", tt.text)
			}
			replace("web@.service", three)
			if tt.active != "" {
				r.assign(machineA, "web@1.service", registry.Target_LAUNCHED)
				r.observe(machineA, "web@1.service", tt.active, tt.sub)
			}
			if before, err := r.client.Unit(r.ctx, "web@1.service"); err != nil || before.Behind != (tt.text != own) {
				t.Errorf("before: behind is %v, %v", before.Behind, err)
			}
			tt.change.Name = "web@1.service"
			applied, err := r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{tt.change}})
			must(t, err)
			if u := applied.Units[0]; u.Hash != unit.HashOf([]byte(tt.want)) || u.Behind != tt.behind {
				text, _ := r.client.File(r.ctx, u.Hash)
				t.Errorf("it has %q and behind is %v; want %q, %v", text, u.Behind, tt.want, tt.behind)
			}
		})
	}
}

// TestRestartKeepsWhatCameBack: a template still has the text that was taken back from its
// instances. A restart doesn't give it to them once more.
func TestRestartKeepsWhatCameBack(t *testing.T) {
	const good, bad = "[Service]\nExecStart=/bin/good\n", "[Service]\nExecStart=/bin/bad\n"
	r := newRig(t)
	r.mustSubmit(good, "", "web@.service")
	r.mustSubmit(good, "launched", "web@1.service")
	hash := unit.HashOf([]byte(bad))
	if _, err := r.client.Apply(r.ctx, api.Apply{Files: map[unit.Hash][]byte{hash: []byte(bad)}, Changes: []api.Change{
		{Name: "web@.service", File: hash, Replace: true}, {Name: "web@1.service", File: hash, Replace: true}}}); err != nil {
		t.Fatal(err)
	}
	back := r.unit("web@1.service") // as the engine does it
	registry.AddVersion(back, registry.Versions(back)[1])
	back.History[1].Failed = "it exited unexpectedly"
	back.Generation++
	r.put(registry.UnitKey("web@1.service"), back)
	applied, err := r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{{Name: "web@1.service", Restart: true}}})
	must(t, err)
	if got := applied.Units[0].Hash; got != unit.HashOf([]byte(good)) {
		t.Errorf("it has file %s, the bad one is %s", got.Short(), hash.Short())
	}
}

package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// versions is a unit's history, a line for each version.
func (r *rig) versions(name unit.Name) string {
	r.t.Helper()
	h, err := r.client.History(r.ctx, name)
	if err != nil {
		return fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
	}
	var b strings.Builder
	for _, v := range h.Versions {
		fmt.Fprintf(&b, "%d %s", v.Number, v.Hash.Short())
		if v.Present {
			b.WriteString(" present")
		}
		if len(v.Changed) > 0 {
			fmt.Fprintf(&b, " (%s)", strings.Join(v.Changed, ", "))
		}
		if v.Why != "" {
			fmt.Fprintf(&b, " %q", v.Why)
		}
		if v.Lost {
			b.WriteString(" lost")
		}
		b.WriteString("\n")
	}
	return b.String()
}

// replace gives a unit another text.
func (r *rig) replace(name unit.Name, text []byte, target, why string, contents ...string) {
	r.t.Helper()
	a := api.Apply{Files: map[unit.Hash][]byte{unit.HashOf(text): text}, Why: why}
	for _, c := range contents {
		a.Files[unit.HashOf([]byte(c))] = []byte(c)
	}
	a.Changes = []api.Change{{Name: name, File: unit.HashOf(text), Target: target, Replace: true}}
	if _, err := r.client.Apply(r.ctx, a); err != nil {
		r.t.Fatal(err)
	}
}

func TestHistoryAndTheWayBack(t *testing.T) {
	r := newRig(t)
	with := func(text, content string) []byte {
		return bundle.Append([]byte(text), []bundle.File{{Path: "web.conf", Mode: 0o644, Hash: unit.HashOf([]byte(content))}})
	}
	other := strings.Replace(web, "Web", "Other", 1)
	one, two, three := with(web, "a\n"), with(web, "b\n"), with(other, "b\n")
	r.replace("web.service", one, api.TargetLaunched, "", "a\n")
	r.replace("web.service", two, "", "tuned", "b\n")
	r.replace("web.service", three, "", "renamed", "b\n")
	h := func(text []byte) string { return unit.HashOf(text).Short() }
	want := fmt.Sprintf("3 %s present (text) \"renamed\"\n2 %s (./web.conf) \"tuned\"\n1 %s\n", h(three), h(two), h(one))
	if got := r.versions("web.service"); got != want {
		t.Fatalf("got\n%swant\n%s", got, want)
	}

	for _, step := range []struct {
		name   string
		change api.Change
		want   string
	}{
		{"back to the first", api.Change{Version: 1}, fmt.Sprintf("web.service@%s launched generation 4", h(one))},
		{"to the present one is not a change", api.Change{Version: 4}, fmt.Sprintf("web.service@%s launched generation 4", h(one))},
		{"one that was never there", api.Change{Version: 9}, "exit 4: pin:no-such-version web.service 9 1 4"},
	} {
		step.change.Name, step.change.Existing = "web.service", true
		if got := r.change(step.change); !golden.Equal(t, got, step.want) {
			t.Errorf("%s: got %s, want %s", step.name, got, step.want)
		}
	}
	if got, want := r.versions("web.service"), fmt.Sprintf("4 %s present (text, ./web.conf) \"back to version 1\"\n", h(one)); !strings.HasPrefix(got, want) {
		t.Errorf("gone back: got\n%swant it to begin with\n%s", got, want)
	}
	r.write(registry.Op{Delete: registry.Single(registry.FileKey(unit.HashOf(two)))})
	if got := r.change(api.Change{Name: "web.service", Existing: true, Version: 2}); !golden.Equal(t, got, "pin:text-lost 2") {
		t.Errorf("a lost text: %s", got)
	}
	if got := r.versions("web.service"); !strings.Contains(got, `"tuned" lost`) {
		t.Errorf("a lost text is shown as\n%s", got)
	}
	if got := r.versions("nobody.service"); !golden.Equal(t, got, "exit 4: pin:no-such-unit nobody.service") {
		t.Errorf("a unit nobody knows: %s", got)
	}
}

// A version can differ in an image's digest alone: from that alone no machine would see
// that the unit is to be restarted.
func TestBackToAnotherImageWithTheSameText(t *testing.T) {
	r := newRig(t)
	hash := string(r.mustSubmit(web, api.TargetLaunched, "web.service").Units[0].Hash)
	u := r.unit("web.service")
	u.Images = map[string]string{"nginx": "sha256:1"}
	registry.AddVersion(u, &registry.UnitVersion{File: hash, Images: map[string]string{"nginx": "sha256:2"}})
	r.put(registry.UnitKey("web.service"), u)
	if got := r.versions("web.service"); !strings.Contains(got, "present (image nginx)") {
		t.Errorf("got\n%s", got)
	}
	r.change(api.Change{Name: "web.service", Existing: true, Version: 1})
	u = r.unit("web.service")
	if u.Images["nginx"] != "sha256:1" || u.Number != 3 || u.RestartGeneration != u.Generation {
		t.Errorf("gone back, the record is %v", u)
	}
}

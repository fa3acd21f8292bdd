package engine

import (
	"maps"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// The images that a version first ran with are written once, into the unit's record and
// its assignment. For a unit that asks for the newest at each start, the image is
// recorded but not pinned.
func TestImagesAreNotedOnce(t *testing.T) {
	for _, test := range []struct {
		name, text     string
		pinned, second map[string]string // what assignments say; what the version has once a machine found another one
	}{
		{"usually", "[Container]\nImage=app\n", map[string]string{"app": "sha256:1"}, map[string]string{"app": "sha256:1"}},
		{"the newest at each start", "[Container]\nImage=app\nPull=newer\n", nil, map[string]string{"app": "sha256:2"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, "")
			x := w.index(nil)
			h := unit.HashOf([]byte(test.text))
			w.commit(registry.Op{Key: registry.FileKey(h), Value: []byte(test.text)})
			w.say("machine m1\nunit web.service launched file=" + string(h))
			record := func() *registry.Unit {
				u, err := registry.Decode[registry.Unit](w.records(registry.Single(registry.UnitKey("web.service")))[0])
				must(t, err)
				return u
			}
			pass := func() string {
				said := ""
				for range 3 {
					w.feed(x, start)
					if now := w.carryOut(x.decided(start)); now != "" {
						said += now + "\n"
					}
				}
				return said
			}
			pass()
			observe := func(digest string) {
				w.put(registry.ObservedKey("m1", "web.service"), &registry.Observed{
					Load: "loaded", Active: "active", File: string(h), Generation: 1, Incarnation: "boot1", Images: map[string]string{"app": digest}})
			}
			observe("sha256:1")
			want := "put units/web.service\n"
			if test.pinned != nil {
				want += "put assignments/m1/web.service launched g1\n"
			}
			if got := pass(); got != want {
				t.Errorf("once it runs: got\n%swant\n%s", got, want)
			}
			a, err := registry.Decode[registry.Assignment](w.records(registry.Single(registry.AssignmentKey("m1", "web.service")))[0])
			if err != nil || !maps.Equal(a.Images, test.pinned) {
				t.Errorf("assigned %v, want %v (%v)", a.GetImages(), test.pinned, err)
			}
			if got := pass(); got != "" {
				t.Errorf("written again:\n%s", got)
			}
			observe("sha256:2")
			pass()
			if got := registry.Present(record()).Images; !maps.Equal(got, test.second) {
				t.Errorf("after another one was found the version has %v, want %v", got, test.second)
			}
		})
	}
}

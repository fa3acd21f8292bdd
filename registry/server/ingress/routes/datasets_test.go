package routes

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
)

func confirming(table *ingress.Table) string {
	if table == nil {
		return "nothing"
	}
	var lines []string
	for _, h := range table.Hosts {
		for _, r := range h.Routes {
			if r.Confirm {
				lines = append(lines, fmt.Sprint(h.Name, r.Path, " ", r.Datasets))
			}
		}
	}
	return strings.Join(lines, "; ")
}

func heldBy(name, primary string, stretch uint64, edits ...func(*registry.Dataset)) ops {
	d := &registry.Dataset{Primary: primary, Stretch: stretch, Addresses: map[string]string{primary: "at-" + primary}, ConfirmsFor: []string{"web.service"}}
	for _, edit := range edits {
		edit(d)
	}
	return ops{put(registry.DatasetKey(name), d)}
}

func replacing(old app) func(*registry.Unit) {
	return func(u *registry.Unit) {
		u.Generation, u.Rollout = 2, &registry.Rollout{Generation: 2, Before: &registry.UnitVersion{File: old.file()}}
	}
}

// Each row meets what the rows above it have left.
func TestTableFollowsTheDatasetsOfARoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		web := app{name: "web.service", machine: "a", keys: "Route=s.test confirm=replicated\nRoute=s.test/search"}
		moved, plain := web.with("Route=n.test confirm=replicated"), web.with("Route=s.test")
		c.write(heldBy("db", "b", 0)...)
		f := c.join("a")
		for _, tt := range []struct {
			name  string
			write ops
			want  string
		}{
			{"a dataset from before the index", web.running(), "s.test/ [{db b at-b 0 false}]"},
			{"its holder reports", heldBy("db", "b", 1), "s.test/ [{db b at-b 1 false}]"},
			{"another field changes", heldBy("db", "b", 1, func(d *registry.Dataset) { d.Copies = 3 }), "nothing"},
			{"the holder's clusterd hangs", ops{drop(registry.AliveKey("b"))}, "nothing"},
			{"an election", heldBy("db", "b", 1, func(d *registry.Dataset) { d.Phase = registry.DatasetPhase_DATASET_ELECTING }), "s.test/ [{db b at-b 1 true}]"},
			{"another holder", heldBy("db", "c", 2), "s.test/ [{db c at-c 2 false}]"},
			{"another unit's dataset", heldBy("blog", "c", 1, func(d *registry.Dataset) { d.ConfirmsFor = []string{"blog.service"} }), "nothing"},
			{"a second dataset", heldBy("aa", "a", 7), "s.test/ [{aa a at-a 7 false} {db c at-c 2 false}]"},
			{"one is deleted", ops{drop(registry.DatasetKey("db"))}, "s.test/ [{aa a at-a 7 false}]"},
			{"the last one stops confirming", heldBy("aa", "a", 7, func(d *registry.Dataset) { d.ConfirmsFor = nil }), "s.test/ []"},
			{"a route of the previous version", moved.submitted(replacing(web)), "n.test/ []; s.test/ []"},
			{"the newest version lacks the option", plain.submitted(replacing(web)), ""},
			{"only the newest version has it", append(web.submitted(replacing(plain)), heldBy("db", "c", 3)...), "s.test/ [{db c at-c 3 false}]"},
		} {
			c.write(tt.write...)
			table, err := c.received(f)
			if got := confirming(table); err != nil || got != tt.want {
				t.Errorf("%s: got %q, %v; want %q", tt.name, got, err, tt.want)
			}
		}
	})
}

func TestListWarnsOfWhatKeepsARouteFromConfirming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.write(app{name: "web.service", machine: "a", keys: "Route=s.test confirm=replicated"}.running()...)
		p, err := c.snapshot(t.Context())
		c.must(err)
		x := newIndex(p, openSecret)
		x.update(p)
		routes := x.describe(p, func(string) bool { return true })
		const want = "has no replicated volume; start"
		if got := fmt.Sprint(routes[0].Warnings); !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	})
}

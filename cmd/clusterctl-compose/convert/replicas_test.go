package convert

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

func TestScalingKeepsTheFirstReplica(t *testing.T) {
	for _, keys := range []string{"init: true", "volumes: [vv:/a]", "volumes: [/a]", "post_start: [{command: a}]", "hostname: 'a{{.Task.Slot}}'"} {
		for _, counts := range [][]int{{1, 2, 3, 1}, {3, 1, 2}} {
			r := requestFor(t, webWith(keys))
			r.ImageVolumes = map[string]compose.ImageVolumes{"web": {Paths: []string{"/data"}}}
			var began compose.Unit
			for step, n := range counts {
				r.Scale = map[string]int{"web": n}
				p := Project(t.Context(), r)
				checkOutcome(t, keys, p, "shop-web")
				r.Deployed.Units = map[string]bool{}
				for _, u := range p.Units {
					name, _ := container.ServiceName(u.File)
					r.Deployed.Units[string(name)] = true
				}
				first := p.Units[slices.IndexFunc(p.Units, func(u compose.Unit) bool { return u.Service == "web" })]
				if step == 0 {
					began = first
				}
				was, _ := unit.Parse(began.File, began.Text) // they have loaded
				is, _ := unit.Parse(first.File, first.Text)
				if first.File != began.File || !was.SameOnMachine(is) {
					t.Errorf("%s, at %d of %v: %s\n%s\nhas become %s\n%s", keys, n, counts, began.File, began.Text, first.File, first.Text)
				}
			}
		}
	}
}

func TestReplicasAndTheirVolumes(t *testing.T) {
	const (
		apart = "deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}"
		own   = "shop_service.web.data"
	)
	for _, tt := range []struct{ name, keys, unit, volumes, want string }{
		{"new replicas", "scale: 2", "", "", "# shop-web@. | " + own + "-%i,"},
		{"a second one", "scale: 2", "web", own, "# shop-web. | # shop-web-2. | " + own + ", | " + own + "-2, | !share"},
		{"its anonymous volume", "scale: 2; volumes: [/data]", "web", own, own + ":/data | " + own + "-2:/data | !share"},
		{"its named volume", "scale: 2; volumes: [vv:/a]", "web", "", "share the volume shop_vv"},
		{"two after a down of one", "scale: 2", "", own, own + ","},
		{"one after a down of two", "scale: 1", "", own + "-1", own + "-1,"},
		{"instances stay beside an old volume", "scale: 2; volumes: [/data]", "web@", own, "# shop-web@."},
		{"a key for instances", apart, "web", "", "# shop-web@."},
		{"another service with a number", "scale: 1\n  web-1: {image: a}", "web-1", "", "# shop-web."},
		{"one that is joined", "scale: 1\n  b: {image: a, network_mode: 'service:web'}", "web@", "", "# shop-web."},
		{"one on each machine", apart + "; volumes: [vv:/a]", "", "", "Conflicts=shop-web@* | has its own shop_vv | !no effect"},
		{"again after a down", apart + "; volumes: [vv:/a]", "", "shop_vv shop_vv", "has its own shop_vv"},
		{"those that share it already", apart + "; volumes: [vv:/a]", "web-1", "shop_vv", "# shop-web-2. | no effect"},
		{"data on one machine", apart + "; volumes: [vv:/a]", "", "shop_vv", "refused | begin without it"},
		{"a volume of two services", apart + "; volumes: [vv:/a]\n  x: {image: a, volumes: [vv:/a]}", "", "", "refused | can't run apart"},
		{"a path beside the file", apart + "; volumes: [./store:/a]", "", "", "refused | can't run apart"},
	} {
		r := requestFor(t, webWith(tt.keys))
		r.Deployed.Units, r.Volumes = map[string]bool{"shop-" + tt.unit + ".service": true}, strings.Fields(tt.volumes)
		r.ImageVolumes = map[string]compose.ImageVolumes{"web": {Paths: []string{"/data"}}}
		checkOutcome(t, tt.name, Project(t.Context(), r), tt.want)
	}
}

func TestScaleOverridesTheFile(t *testing.T) {
	for keys, want := range map[string]string{
		"scale: 5":                  "Instances=2",
		"x-cluster: {Instances: 5}": "Instances=2",
		"container_name: a":         "refused | container_name",
	} {
		r := requestFor(t, webWith(keys))
		r.Scale = map[string]int{"web": 2}
		checkOutcome(t, keys, Project(t.Context(), r), want)
	}
}

package routes

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
)

func describeConfirmation(r ingress.Route) string {
	state := ingress.RouteState{Confirm: r.Confirm, ConfirmAlways: r.ConfirmAlways, ConfirmGet: r.ConfirmGet}
	text := r.Path + " " + state.Confirmation()
	for _, d := range r.Datasets {
		text += " " + d.Name
	}
	if r.Uniting {
		text += " uniting"
	}
	if r.GoesAlone {
		text += " alone"
	}
	return text
}

// Each row meets what the rows above it have left.
func TestTableHasTheConfirmationInForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		web := app{name: "web.service", machine: "a", keys: "Route=s.test confirm=replicated"}
		admin := app{name: "admin.service", machine: "a", keys: "Route=s.test/x"}
		strict := func(d *registry.Dataset) { d.ConfirmsAlways = true }
		ofAdmin := func(d *registry.Dataset) { d.ConfirmsFor = []string{"admin.service"} }
		alone := func(d *registry.Dataset) { d.GoesAlone = true }
		byDefault := func(u *registry.Unit) { u.ConfirmsByDefault = true }
		f := c.join("a")
		for _, tt := range []struct {
			name  string
			write ops
			want  string
		}{
			{"replicated is not inherited", slices.Concat(web.running(), admin.running(), heldBy("db", "b", 1)),
				"/ replicated db; /x no"},
			{"another route makes the dataset strict", heldBy("db", "b", 1, strict), "/ always db; /x no"},
			{"a dataset that stays apart", heldBy("up", "c", 1), "/ always db up; /x no"},
			{"strict datasets that no route unites", heldBy("up", "c", 2, strict), "/ always db up; /x no"},
			{"always is inherited", web.with("Route=s.test confirm=always confirm-get=yes").submitted(),
				"/ always+get db up uniting; /x always+get db up uniting"},
			{"two applications", heldBy("up", "c", 1, strict, ofAdmin), "/ always+get db; /x always+get db up"},
			{"an exempt path", admin.with("Route=s.test/x confirm=no").submitted(), "/ always+get db; /x no"},
			{"a volume is still to join", heldBy("db", "b", 1, func(d *registry.Dataset) { d.Unjoined = []string{"keys"} }),
				"/ always+get db uniting; /x no"},

			{"a stored route without the option", append(web.with("Route=s.test").submitted(), heldBy("db", "b", 1)...),
				"/ no; /x no"},
			{"it gets the default", web.with("Route=s.test").submitted(byDefault), "/ always db; /x no"},
			{"the default takes options, and passes them on", slices.Concat(
				web.with("Route=s.test confirm-get=yes").submitted(byDefault), admin.submitted(byDefault)),
				"/ always+get db; /x always+get db up"},
			{"the last standby is dead", heldBy("db", "b", 1, alone), "/ always+get db alone; /x always+get db up alone"},
			{"the application has no standby", ops{drop(registry.DatasetKey("db")), drop(registry.DatasetKey("up"))},
				"/ no; /x no"},
		} {
			c.write(tt.write...)
			table, err := c.received(f)
			if err != nil || table == nil {
				t.Fatalf("%s: no table: %v", tt.name, err)
			}
			var lines []string
			for _, r := range table.Hosts[0].Routes {
				lines = append(lines, describeConfirmation(r))
			}
			if got := strings.Join(lines, "; "); got != tt.want {
				t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
			}
		}
	})
}

package attention

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestGroups(t *testing.T) {
	caused := func(name, cause string) Problem { return Problem{About: name, Subject: name, Cause: cause} }
	pinned := api.Unit{Name: "db.service", Target: api.TargetLaunched, Pending: &api.Pending{}, States: []api.UnitState{{Machine: "m", MachineIs: api.StateDead}}}
	on := func(m api.Machine, units ...api.Unit) []Problem {
		m.ID, m.Hostname = "m", "m1"
		return List([]api.Machine{m}, units, time.Now())
	}
	for _, row := range []struct {
		name string
		all  []Problem
		want string // after each name: its rank, and the effects shown and left out
	}{
		{"none", nil, "all is well"},
		{"a chain", []Problem{caused("c", "b"), caused("b", "a"), caused("a", "gone")}, "1 problem needs attention; a 2 1+1"},
		{"a cycle hides nothing", []Problem{caused("a", "b"), caused("b", "a")}, "2 problems need attention; a 2 0+0; b 2 0+0"},
		{"an older server sends no subjects", []Problem{{About: "a"}, {About: "b"}}, "2 problems need attention; a 2 0+0; b 2 0+0"},
		{"a full disk is no cause", append(on(api.Machine{State: api.StateAlive, DiskPercent: 80}), caused("image", "machine m")), "2 problems need attention; m1 2 0+0; image 2 0+0"},
		{"a warning hides no failure", append(on(api.Machine{State: api.StateAway}), Problem{Bad: true, Cause: "machine m"}), "1 problem needs attention; m1 1 1+0"},
		{"a unit on a dead machine is a failure", List(nil, []api.Unit{pinned}, time.Now()), "1 problem needs attention; db 1 0+0"},
		{"during a reboot it is a warning", on(api.Machine{State: api.StateDead, Reboot: &api.Reboot{Phase: api.RebootDown}}, pinned), "1 problem needs attention; m1 2 1+0"},
		{"progress", []Problem{{About: "web", Undecided: true}}, "work is in progress; web 3 0+0"},
	} {
		all, _ := Explain(row.all, nil, time.Now())
		groups := Groups(all, 1)
		got := Verdict(groups)
		for _, g := range groups {
			got += fmt.Sprintf("; %s %d %d+%d", g.About, g.Rank(), len(g.Effects), g.More)
		}
		if got != row.want {
			t.Errorf("%s:\n got %s\nwant %s", row.name, got, row.want)
		}
	}
}

func TestLostSiteWithAReplacementOfTheSameName(t *testing.T) {
	machines := []api.Machine{{ID: "old", Hostname: "m2", State: api.StateDead}, {ID: "new", Hostname: "m2", State: api.StateAlive}}
	units := []api.Unit{{Name: "db.service", Target: api.TargetLaunched, Pending: &api.Pending{}}}
	lost := OfCopies(api.CopyProblem{Volume: "rows", Units: []unit.Name{"db.service"}, Bad: true, DeadHolder: "m2",
		What: "has no reachable copy: m2 is dead; its last backup is 3 h old"})
	all, _ := Explain(append(List(machines, units, time.Now()), lost), nil, time.Now())
	if groups := Groups(all, 9); len(groups) != 1 || !strings.HasSuffix(groups[0].Next, "clusterctl machine remove old") {
		t.Errorf("got %+v", groups)
	}
}

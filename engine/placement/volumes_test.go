package placement

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// two has an empty machine, which any unit would choose, and a busy one.
const two = `machine m1
	machine m2 disk=ssd
	unit x.service on m2
	`

func TestVolumeNameIsIdentity(t *testing.T) {
	run(t, []struct{ name, given, want string }{
		{
			name: "a second unit runs where the volume is",
			given: two + `unit db.service on m2 up has books
				unit dump.service has books
				volume books on m2 of db.service`,
			want: "dump.service on m2",
		},
		{
			name: "and waits for that machine",
			given: `machine m1
				machine m2 cordoned
				unit db.service on m2 up has books
				unit dump.service has books
				volume books on m2 of db.service`,
			want: "dump.service [cordon m2; data m1] pin:data-cordoned books",
		},
		{
			name: "a renamed unit runs where the volume is, while the old one is still there",
			given: two + `unit db.service leaving m2 destroyed has books
				unit pg.service has books
				volume books on m2 of db.service`,
			want: "pg.service on m2",
		},
		{
			name: "so does a renamed unit with Data=fresh",
			given: two + `unit db.service leaving m2 destroyed has books fresh
				unit pg.service has books fresh
				volume books on m2 of db.service`,
			want: "pg.service on m2",
		},
		{
			name: "instances of a renamed template find their own",
			given: two + `unit db@1.service leaving m2 destroyed has data
				unit db@2.service leaving m1 destroyed has data
				unit pg@1.service has data
				unit pg@2.service has data
				volume data on m2 of db@1.service used 1
				volume data on m1 of db@2.service used 2`,
			want: "pg@1.service on m2\npg@2.service on m1",
		},
		{
			name: "a volume that is named after the instance is shared",
			given: two + `unit db@1.service on m2 up has data-%i
				unit dump@1.service has data-%i
				volume data-1 on m2 of db@1.service`,
			want: "dump@1.service on m2",
		},
		{
			name: "Data=fresh shares nothing",
			given: two + `unit a.service on m2 up has cache
				unit b.service has cache fresh
				volume cache on m2 of a.service`,
			want: "b.service on m1",
		},
		{
			name: "units that make a volume make it on one machine, which suits all",
			given: two + `unit db.service has books
				unit dump.service has books needs disk=ssd`,
			want: "db.service on m2\ndump.service on m2",
		},
		{
			name: "also when one is placed, and has not made it yet",
			given: two + `unit db.service on m2 has books
				unit dump.service has books`,
			want: "dump.service on m2",
		},
		{
			name: "but units that have volumes which nobody reports stay apart in an update",
			given: two + `unit a.service on m1 up changed has books
				unit b.service on m2 up has books`,
		},
		{
			name: "After= still orders them",
			given: two + `unit db.service new has books
				unit dump.service new has books after db.service`,
			want: "db.service on m1\ndump.service [after m1 m2] pin:after-inactive db.service",
		},
		{
			name: "a stopped unit follows the volume that another has made",
			given: two + `unit db.service on m2 up has books
				unit dump.service on m1 has books
				volume books on m2 of db.service`,
			want: "dump.service off m1, on m2",
		},
		{
			name: "also when it is started in the same moment",
			given: two + `unit db.service on m1 starting has books
				volume books on m2 of db.service`,
			want: "db.service off m1, on m2",
		},
		{
			name: "also when its timer runs",
			given: two + `unit dump.timer on m1 up requires dump.service
				unit dump.service on m1 has books
				volume books on m2 of db.service`,
			want: "dump.service off m1, on m2\ndump.timer off m1, on m2",
		},
		{
			name: "an update that adds a volume takes the unit to it",
			given: two + `unit db.service on m2 up has books
				unit web.service on m1 up changed has books
				volume books on m2 of db.service`,
			want: "web.service off m1, on m2",
		},
		{
			name: "duplicates stay, running, stopped or changed",
			given: `machine m1
				machine m2
				machine m3
				unit a.service on m1 up has books
				unit b.service on m2 has books
				unit c.service on m3 up changed has books
				volume books on m1 of a.service used 1
				volume books on m2 of b.service used 2
				volume books on m3 of c.service used 3`,
		},
		{
			name: "a renamed unit keeps its own duplicate",
			given: two + `unit a.service on m1 up has books
				unit b.service leaving m2 destroyed has books
				unit c.service has books
				volume books on m1 of a.service used 2
				volume books on m2 of b.service used 1`,
			want: "c.service on m2",
		},
		{
			name: "a copy that a move left behind does not count",
			given: two + `unit dump.service has books pinned m1
				volume books on m1 of db.service used 1
				volume books on m2 of db.service used 2`,
			want: "dump.service [data m1; machine-id m2] its data (books) is on m2, which is not MachineID=m1",
		},
		{
			name: "any machine's volume of a global unit does",
			given: two + `unit log.service global on m1 on m2 has buffer
				unit ship.service has buffer pinned m1
				volume buffer on m1 of log.service used 1
				volume buffer on m2 of log.service used 2`,
			want: "log.service on m1, on m2\nship.service on m1",
		},
	})
}

func TestDirectories(t *testing.T) {
	run(t, []struct{ name, given, want string }{
		{
			name: "a unit returns to its directory",
			given: two + `unit db.service has /srv/db
				volume /srv/db on m2 of db.service`,
			want: "db.service on m2",
		},
		{
			name: "so does a renamed one, with its group",
			given: two + `unit pg.service has /srv/db
				unit app.service requires pg.service
				volume /srv/db on m2 of db.service`,
			want: "app.service on m2\npg.service on m2",
		},
		{
			name: "other units' directories draw nobody",
			given: two + `unit a.service on m2 up has /srv/media
				unit b.service has /srv/media
				volume /srv/media on m2 of a.service`,
			want: "b.service on m1",
		},
		{
			name: "nor do those of other instances",
			given: two + `unit web@2.service has /var/lib/web
				volume /var/lib/web on m2 of web@1.service`,
			want: "web@2.service on m1",
		},
	})
}

func TestSimulatedRemovalLetsUnitsWait(t *testing.T) {
	c := cluster(t, `machine m1
		machine m2 lost
		unit db.service on m2 up has books
		unit dump.service has books
		volume books on m2 of db.service`)
	waiting := tell(c, c.Plan(all(c)))
	var pending []string
	for _, p := range c.Simulate(Scenario{Forget: []registry.MachineID{"m2"}}).Pending {
		if strings.Contains(p.Text, "volume promote books") {
			pending = append(pending, string(p.Unit))
		}
	}
	const want = "db.service, dump.service"
	if got := strings.Join(pending, ", "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := tell(c, c.Plan(all(c))); got != waiting {
		t.Errorf("after the simulation: %s\nbefore it: %s", got, waiting)
	}
}

func TestUpdateThatGivesTwoUnitsANewVolumeUnitesThem(t *testing.T) {
	c := cluster(t, two+`unit a.service on m1 up has logs-a
		unit b.service on m2 up has logs-b`)
	for _, name := range []unit.Name{"a.service", "b.service"} {
		u := c.Unit(name)
		u.Changed, u.Volumes = true, []string{"books"}
		c.SetUnit(u)
	}
	if got, want := tell(c, c.Plan(all(c))), "b.service off m2, on m1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

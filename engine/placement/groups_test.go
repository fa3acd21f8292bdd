package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestGroups(t *testing.T) {
	for _, tt := range []struct{ name, given, want string }{
		{
			name: "memory has to do for all of them",
			given: `machine m1 GiB=3
				machine m2 GiB=4
				machine m3 GiB=3
				unit db.service MiB 2048
				unit web.service requires db.service MiB 2048`,
			want: "db.service on m2\nweb.service on m2",
		},
		{
			name: "no machine has as much",
			given: `machine m1 GiB=3
				unit db.service MiB 2048
				unit web.service requires db.service MiB 2048`,
			want: `db.service [resources m1] pin:group-too-large web.service
				web.service [resources m1] pin:group-too-large-2 db.service`,
		},
		{
			name: "units that exclude each other can't be together",
			given: `machine m1
				unit db.service port 80
				unit web.service requires db.service port 80`,
			want: `db.service [together m1] pin:group-same-port web.service 80/tcp
				web.service [together m1] pin:group-same-port-2 db.service 80/tcp`,
		},
		{
			name: "MachineOf= of one that comes along is met",
			given: `machine m1
				machine m2
				unit x.service on m1
				unit db.service with web.service
				unit web.service requires db.service with db.service`,
			want: "db.service on m2\nweb.service on m2",
		},
		{
			name: "others follow the group",
			given: `machine m1 drained
				machine m2
				unit db.service on m1
				unit log.service on m1 with web.service
				unit web.service on m1 requires db.service`,
			want: `db.service off m1, on m2
				web.service off m1, on m2
				log.service off m1, on m2`,
		},
		{
			name: "the part that runs stays, whichever came first",
			given: `machine m1
				machine m2
				unit db.service on m1
				unit web.service on m2 up requires db.service`,
			want: `db.service off m1, on m2`,
		},
		{
			name: "parts that run and can't come together stay",
			given: `machine m1 region=eu
				machine m2
				unit db.service on m1 up needs region=eu
				unit web.service on m2 up requires db.service needs region!=eu`,
			want: `web.service [metadata m1; together m2] pin:has-together region=eu db.service`,
		},
		{
			name: "one that waits for After= keeps only one of two places",
			given: `machine m1
				machine m2
				unit db.service new after other.service
				unit web.service on m1 on m2 up requires db.service`,
			want: `db.service [after m1 m2] pin:after-unknown other.service
				web.service off m2, [after m1 m2] pin:after-unknown-2 other.service`,
		},
		{
			name: "a machine that is silent holds all of them",
			given: `machine m1 held
				machine m2
				unit db.service on m1 up
				unit web.service requires db.service`,
			want: `web.service [machine-state m1; together m2] pin:silent-together db.service`,
		},
		{
			name: "a dead one loses all of them",
			given: `machine m1 lost
				machine m2
				unit db.service on m1 up
				unit web.service on m1 up requires db.service`,
			want: "db.service off m1, on m2\nweb.service off m1, on m2",
		},
		{
			name: "MinAvailable= of one keeps all of them",
			given: `machine m1 drained
				machine m2
				unit db.service on m1 up
				unit web@1.service on m1 up least 1 requires db.service`,
			want: `db.service [too-few m1] pin:too-few MinAvailable=1 1 web@.service scale 2
				web@1.service [too-few m1] pin:too-few-2 MinAvailable=1 1 web@.service scale 2`,
		},
		{
			name: "an operator moves one, and the others come along",
			given: `machine m1
				machine m2
				unit db.service on m1 up
				unit web.service on m1 up wish m2 requires db.service`,
			want: "db.service off m1, on m2\nweb.service off m1, on m2",
		},
		{
			name: "a unit that makes room has those come along that require it",
			given: `machine m1
				machine m2
				unit new.service replaces old.service
				unit old.service on m1
				unit side.service on m1 requires old.service`,
			want: `new.service on m1
				old.service off m1, on m2
				side.service off m1, on m2`,
		},
		{
			name: "one that runs stays though the machine was seen to lack what it requires",
			given: `machine m1
				machine m2
				lacks m1 docker.service
				unit old.service on m1 up requires docker.service
				unit new.service on m1 requires docker.service`,
			want: `new.service off m1, on m2`,
		},
		{
			name: "one that is on each machine leaves those that lack what it requires",
			given: `machine m1
				machine m2
				lacks m1 docker.service
				unit all.service global up on m1 on m2 requires docker.service`,
			want: `all.service off m1, on m2`,
		},
		{
			name: "one that conflicts with the global unit that it requires does not move back and forth",
			given: `machine m1
				machine m2
				unit a.service on m1 conflicts log.service requires log.service
				unit log.service global`,
			want: `a.service off m1, [together m1 m2] no machine fits: hasn't got log.service, which it requires (m1, m2)
				log.service on m2`,
		},
		{
			name: "a required unit that runs stays where its data is, however many require it",
			given: `machine m1
				machine m2
				unit log.service on m2 up requires db.service
				unit web.service on m2 up requires db.service
				unit db.service on m1 up`,
			want: `log.service off m2, on m1
				web.service off m2, on m1`,
		},
		{
			name: "one of a group takes another's machine",
			given: `machine m1
				machine m2
				unit new.service replaces old.service
				unit old.service on m2
				unit side.service requires new.service`,
			want: `new.service on m2
				side.service on m2
				old.service off m2, on m1`,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := cluster(t, tt.given)
			if got, want := tell(c, c.Plan(all(c))), lines(tt.want); !sameLines(t, got, want) {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
			for i := range 3 {
				settleAll(c)
				if got := tell(c, c.Plan(all(c))); i == 2 && strings.Contains(got, "off ") {
					t.Errorf("later\n%s", got)
				}
			}
		})
	}
}

// TestRequiredUnitOfFewMachines: where many machines lack a unit, none is tried any more,
// and that is not a reason to stop what runs on those that have it. While something does, that
// machine and others are tried: else nothing that fails there could start elsewhere.
func TestRequiredUnitOfFewMachines(t *testing.T) {
	for old, starts := range map[string]bool{"up": true, "ended": false} {
		var text strings.Builder
		for i := range askedMax {
			fmt.Fprintf(&text, "machine m%d\nlacks m%d docker.service\n", i, i)
		}
		fmt.Fprintf(&text, "machine has\nunit old.service on has %s requires docker.service\nunit new.service requires docker.service", old)
		c := cluster(t, text.String())
		for _, d := range c.Plan(all(c)) {
			if placed := len(d.On) > 0; placed != (d.Unit == "old.service" || starts) || len(d.Off) > 0 {
				t.Errorf("while the old one is %s, %s is on %v, off %v: %s", old, d.Unit, d.On, d.Off, d.Reason)
			}
		}
	}
}

// settleAll removes the units that are leaving.
func settleAll(c *Cluster) {
	for _, name := range all(c) {
		for id, place := range c.Places(name) {
			if place.Leaving {
				c.Remove(id, name)
			}
		}
	}
}

// TestGroupsComeTogether plans random clusters whose units require each other, until
// nothing changes any more. Then each group is on one machine, or some of it waits
// because no machine takes all: the search by sets has to find what rules allow.
func TestGroupsComeTogether(t *testing.T) {
	together, apart := 0, 0
	for seed := range uint64(seeds(t)) {
		p := newPair(t, seed)
		for range 4 * len(p.machines) {
			p.event()
		}
		for _, name := range p.units {
			u := p.c.Unit(name)
			for range p.r.IntN(3) {
				if other := p.anyUnit(); other != name {
					u.Requires = append(u.Requires, other)
				}
			}
			u.Launched = u.Wanted && p.r.IntN(3) > 0
			u.Active = u.Launched && p.r.IntN(2) == 0
			slices.Sort(u.Requires)
			u.Requires = slices.Compact(u.Requires)
			if len(u.Requires) > 0 || u.Launched {
				p.say("unit %+v", u)
				p.c.SetUnit(u)
			}
		}
		for round, quiet := 0, false; !quiet; round++ {
			if round > 12 {
				t.Fatalf("seed %d: it does not settle\n%s", seed, strings.Join(p.story, "\n"))
			}
			quiet = true
			decided := map[unit.Name]bool{}
			for _, d := range p.c.Plan(p.units) {
				if decided[d.Unit] {
					t.Fatalf("seed %d: %s is decided twice\n%s", seed, d.Unit, strings.Join(p.story, "\n"))
				}
				decided[d.Unit] = true
				if len(d.Off) > 0 || d.Reason != "" {
					quiet = false
					p.say("round %d: %+v", round, d)
				}
			}
			settleAll(p.c)
		}
		done := map[unit.Name]bool{}
		for _, name := range p.units {
			group := p.c.Group(name)
			if done[name] || group == nil {
				continue
			}
			on := map[registry.MachineID]bool{}
			placed := 0
			for _, member := range group {
				done[member] = true
				for _, id := range p.c.PlacedOn(member) {
					on[id] = true
					placed++
				}
			}
			if placed == len(group) && len(on) == 1 {
				together++
				continue
			}
			apart++
			p.noneTakes(seed, group)
		}
	}
	// Per 4 seeds at least one group should be together, and per 20 seeds one apart.
	if t.Log(together, "groups are together,", apart, "are not"); together < seeds(t)/4 || apart < seeds(t)/20 {
		t.Error("that is too few to tell")
	}
}

// noneTakes makes sure that a group is apart for a reason.
func (p *pair) noneTakes(seed uint64, names []unit.Name) {
	p.t.Helper()
	c := p.c
	c.group = nil
	for _, name := range names {
		c.group = append(c.group, c.units.get(name))
	}
	defer func() { c.group = nil }()
	for _, h := range c.homes() {
		if h.active > 0 || h.m.State == Held || c.keptAsLast(h.m, c.group...) != nil {
			return // it is held there
		}
	}
	for _, m := range c.machines {
		if m.registered && c.takesAll(m) == nil {
			p.t.Fatalf("seed %d: %s takes all of %s\n%s", seed, m.ID, names, strings.Join(p.story, "\n"))
		}
	}
}

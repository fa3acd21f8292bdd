package placement

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestSimulate(t *testing.T) {
	const given = `machine m1 rack=1
		machine m2 rack=1
		machine m3 rack=2
		unit a.service on m1 conflicts c.service
		unit b.service on m2 needs rack=1
		unit c.service on m3
		unit g.service global on m1 on m2 on m3
		unit p.service conflicts g.service`
	for _, tt := range []struct{ name, scenario, want string }{
		{"nothing happens", "", ""},
		{"a machine is lost, and its units move", "lose m1", "a.service m1 to m2"},
		{"a rack is lost, and a unit that needs it waits", "lose rack=1", "a.service pending\nb.service pending"},
		{"a rack is cordoned, and takes nothing new", "cordon rack=1; add new.service", "new.service to m3"},
		{"units that are added", "add w@1.service; add w@2.service", "w@1.service to m1\nw@2.service to m2"},
		{"a unit that is removed makes room", "remove g.service", "g.service m1 m2 m3 to \np.service to m1"},
		{"a unit that waits already", "add p.service", "p.service pending as before"},
		{"a drain", "drain m2", "b.service m2 to m1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := cluster(t, given)
			before := fmt.Sprint(c.told())
			if got := outcome(c.Simulate(scenario(t, c, tt.scenario))); got != tt.want {
				t.Errorf("got\n%s\nwant\n%s", got, tt.want)
			}
			if after := fmt.Sprint(c.told()); after != before {
				t.Errorf("it changed the cluster itself:\n%s\n%s", before, after)
			}
		})
	}
}

// TestSimulate_MinAvailable: what waits for others to be active moves in the end.
func TestSimulate_MinAvailable(t *testing.T) {
	const given = `machine m1
		machine m2
		unit w@1.service on m1 least 2 up
		unit w@2.service on m1 least 2 up`
	for _, tt := range []struct{ more, want string }{
		{"\nunit w@3.service on m1 least 2 up", "w@1.service m1 to m2\nw@2.service m1 to m2\nw@3.service m1 to m2"},
		{"", "w@1.service pending\nw@2.service pending"},
	} {
		c := cluster(t, given+tt.more)
		if got := outcome(c.Simulate(Scenario{Drain: []registry.MachineID{"m1"}})); got != tt.want {
			t.Errorf("got\n%s\nwant\n%s", got, tt.want)
		}
	}
}

// TestSimulateMetadata: what a change of metadata moves is said before.
func TestSimulateMetadata(t *testing.T) {
	const given = `machine m1 rack=7
		machine m2 rack=8
		machine m3
		unit a.service on m1 needs rack=7
		unit b.service on m2 needs rack=8
		unit c.service needs gpu=yes
		unit d.service on m3`
	for _, tt := range []struct {
		name   string
		change []Change
		want   string
	}{
		{"nothing", nil, ""},
		{"a unit no longer fits, and nothing else does", []Change{{Kind: RemoveMetadata, Machine: "m1", Key: "rack"}}, "a.service pending"},
		{"it moves to where it fits", []Change{{Kind: SetMetadata, Machine: "m3", Key: "rack", Value: "7"}, {Kind: RemoveMetadata, Machine: "m1", Key: "rack"}}, "a.service m1 to m3"},
		{"a unit that waits gets its place", []Change{{Kind: SetMetadata, Machine: "m2", Key: "gpu", Value: "yes"}}, "c.service to m2"},
		{"a value that nobody asks for", []Change{{Kind: SetMetadata, Machine: "m2", Key: "zone", Value: "a"}}, ""},
	} {
		c := cluster(t, given)
		before := fmt.Sprint(c.told())
		if got := outcome(c.Simulate(Scenario{Change: tt.change})); got != tt.want {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
		if after := fmt.Sprint(c.told()); after != before {
			t.Errorf("%s: it changed the cluster itself:\n%s\n%s", tt.name, before, after)
		}
	}
}

func scenario(t *testing.T, c *Cluster, text string) Scenario {
	var s Scenario
	for line := range strings.SplitSeq(text, "; ") {
		what, whom, _ := strings.Cut(line, " ")
		var ids []registry.MachineID
		if what == "lose" || what == "cordon" || what == "drain" {
			var err error
			if ids, err = c.selectMachines(whom); err != nil {
				t.Fatal(err)
			}
		}
		switch what {
		case "lose":
			s.Lose = ids
		case "cordon":
			s.Cordon = ids
		case "drain":
			s.Drain = ids
		case "remove":
			s.Remove = append(s.Remove, unit.Name(whom))
		case "add":
			s.Add = append(s.Add, c.Unit(unit.Name(whom)))
		}
	}
	return s
}

func outcome(o Outcome) string {
	words := func(ids []registry.MachineID) string {
		text := ""
		for i, id := range ids {
			if i > 0 {
				text += " "
			}
			text += string(id)
		}
		return text
	}
	var all []string
	for _, m := range o.Moves {
		if len(m.To) > 0 || len(m.From) > 1 {
			all = append(all, strings.Replace(fmt.Sprintf("%s %s to %s", m.Unit, words(m.From), words(m.To)), "  ", " ", 1))
		}
	}
	for _, p := range o.Pending {
		text := string(p.Unit) + " pending"
		if p.Before {
			text += " as before"
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

// state is all that an index remembers and decides by, except for what it only
// keeps for speed.
func (c *Cluster) state() []string {
	c.settle()
	all := c.told()
	add := func(what string, args ...any) { all = append(all, what+" "+fmt.Sprint(args...)) }
	add("adrift", c.adrift, " registered", c.registered.members(), " open", c.open.members(), " ready", c.ready.members(),
		" drained", c.drained.members(), " cordoned", c.cordoned.members(), " load", c.load.of, " share", c.share.of)
	for _, r := range c.relations() {
		for _, list := range append(slices.Collect(maps.Values(r.globs)), slices.Collect(maps.Values(r.named))) {
			for _, p := range list {
				add("pattern", r.index, p.text, p.refs, " matching", p.matching.members(), p.matching.more, p.matching.total,
					" carrying", p.carrying.members(), p.carrying.more, p.carrying.total, " followers", len(p.followers))
			}
		}
	}
	for d, t := range c.ports {
		add("door", d, t.members(), t.more)
	}
	for u := range c.units.all() {
		add("member", u.name, " waits", u.waits, c.parked[u.class][u], " declined", c.Declined(u.name),
			" among", c.replacing[u], c.following[u], c.globals[u], " class", u.class.refs)
		if s := u.family.stocks[u.name.Type()]; s != nil {
			add("stock", u.name, *s)
		}
	}
	slices.Sort(all)
	return all
}

func (s *set) members() []int32 { return slices.Collect(s.all()) }

// randomScenario lets some things happen at once.
func (p *pair) randomScenario() Scenario {
	var s Scenario
	for range 1 + p.r.IntN(3) {
		id := p.anyMachine()
		switch p.r.IntN(8) {
		case 0:
			s.Lose = append(s.Lose, id)
		case 1:
			s.Cordon = append(s.Cordon, id)
		case 2:
			s.Drain = append(s.Drain, id)
		case 3:
			s.Change = append(s.Change, Change{Kind: []ChangeKind{Uncordon, EndDrain, BringBack}[p.r.IntN(3)], Machine: id})
		case 4:
			s.Change = append(s.Change, Change{Kind: SetMetadata, Machine: id, Key: "region", Value: p.pick("eu", "us")})
		case 5:
			s.Remove = append(s.Remove, p.anyUnit())
		case 6:
			s.Add = append(s.Add, p.randomUnit(p.anyUnit()))
		case 7:
			s.Add = append(s.Add, p.randomUnit(unit.Name(fmt.Sprintf("new@%d.service", p.r.IntN(9)))))
		}
	}
	return s
}

// TestSimulateForetells lets random things happen to random clusters, first in
// a simulation and then for real, with units decided as package engine does: they
// end up where it was said. The index is meanwhile as if nothing had been asked.
func TestSimulateForetells(t *testing.T) {
	moved, waiting, otherwise := 0, 0, 0
	for seed := range uint64(seeds(t) / 2) {
		p := newPair(t, seed)
		for range 4 * len(p.machines) {
			p.event()
		}
		p.c.rest(p.units)
		asked := p.c
		if seed%4 == 0 {
			asked = p.c.clone() // one that decided nothing itself, as where another engine leads
		}
		s := p.randomScenario()
		before := asked.state()
		asks := 0
		o, done := asked.SimulateUnless(s, func(int) bool { asks++; return false })
		until := p.r.IntN(asks)
		if _, again := asked.SimulateUnless(s, func(int) bool { until--; return until < 0 }); again || !done {
			t.Fatalf("seed %d: done %v, and %v when it was too much", seed, done, again)
		}
		if after := asked.state(); !slices.Equal(before, after) {
			t.Fatalf("seed %d: %+v\nchanged\n%s\nto\n%s", seed, s, strings.Join(before, "\n"), strings.Join(after, "\n"))
		}
		moved += len(o.Moves)
		waiting += len(o.Pending)
		want := map[unit.Name]string{}
		for u := range p.c.units.all() {
			want[u.name] = fmt.Sprint(p.c.PlacedOn(u.name))
		}
		for _, m := range o.Moves {
			want[m.Unit] = fmt.Sprint(m.To)
		}
		p.c.happens(s)
		for name, said := range want {
			if got := fmt.Sprint(p.c.PlacedOn(name)); got != said {
				t.Logf("seed %d: %+v\n%s is on %s, said was %s", seed, s, name, got, said)
				otherwise++
				break
			}
		}
	}
	t.Logf("%d moves, %d units without their place", moved, waiting)
	if min(moved, waiting) < seeds(t)/10 {
		t.Error("too little happened")
	}
	// Where several units wait for the same room, who gets it is a matter of which is woken first.
	if otherwise > seeds(t)/100 {
		t.Errorf("%d times it came otherwise", otherwise)
	}
}

// happens really applies a scenario. It decides the units that this affects,
// then those that are helped because others have left, until nothing moves.
func (c *Cluster) happens(s Scenario) {
	c.resting = true
	dirty := map[unit.Name]bool{}
	t := &trial{c: c, machines: map[registry.MachineID]Machine{}, units: map[unit.Name]*original{}}
	t.happen(s, dirty)
	wake := func(id registry.MachineID) {
		for _, name := range c.Wakes(id) {
			dirty[name] = true
		}
	}
	for _, all := range append(slices.Collect(maps.Values(c.parked)), c.globals) { // as each change of a machine does
		for u := range all {
			dirty[u.name] = true
		}
	}
	for _, u := range s.Add {
		for id := range c.Places(u.Name) {
			wake(id)
		}
	}
	for round := 0; len(dirty) > 0; round++ {
		decided := c.Plan(slices.Collect(maps.Keys(dirty)))
		dirty = map[unit.Name]bool{}
		for _, d := range decided {
			c.finish(map[unit.Name]bool{d.Unit: true}, round)
		}
		for _, d := range decided {
			for _, id := range d.Off {
				wake(id)
			}
			if d.Reason != "" || len(d.Off) > 0 { // its own new record marks it, too
				dirty[d.Unit] = true
			}
		}
	}
}

// rest plans units until none moves any more.
func (c *Cluster) rest(names []unit.Name) {
	todo := map[unit.Name]bool{}
	for _, name := range names {
		todo[name] = true
	}
	for round := range roundsMax {
		quiet := true
		for _, d := range c.Plan(names) {
			quiet = quiet && d.Reason == "" && len(d.Off) == 0
		}
		if quiet {
			return
		}
		c.finish(todo, round)
	}
}

// TestCloneIsTheSame compares clones of random clusters, and what they decide.
func TestCloneIsTheSame(t *testing.T) {
	for seed := range uint64(50) {
		p := newPair(t, seed)
		for range 3 * len(p.machines) {
			p.event()
		}
		p.decide(p.units)
		p.event()
		clone := p.c.clone()
		if got, want := fmt.Sprint(clone.told()), fmt.Sprint(p.c.told()); got != want {
			t.Fatalf("seed %d: got\n%s\nwant\n%s", seed, got, want)
		}
		if got, want := fmt.Sprint(clone.Plan(p.units)), fmt.Sprint(p.c.Plan(p.units)); got != want {
			t.Fatalf("seed %d: got\n%s\nwant\n%s", seed, got, want)
		}
	}
}

// selectMachines returns the machines that text means: all that meet a requirement such
// as rack=7, or the one with that host name, or whose id begins so; sorted.
func (c *Cluster) selectMachines(text string) ([]registry.MachineID, error) {
	c.settle()
	if strings.ContainsAny(text, "=<> ") {
		needs, err := unit.ParseRequirements(text)
		if err != nil {
			return nil, fmt.Errorf("select machines: %w", err)
		}
		found := c.made(&mask{needs: needs})
		return c.ids(&found), nil
	}
	found := c.pinned(&mask{pin: text})
	switch {
	case found.n > 0:
		return c.ids(&found), nil
	case len(c.called(text)) > 1:
		return nil, fmt.Errorf("select machines: %s fits several machines; give more of the id", text)
	}
	return nil, fmt.Errorf("select machines: no machine is called %s; see clusterctl list-machines --full", text)
}

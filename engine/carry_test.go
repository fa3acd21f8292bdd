package engine

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// carrying is a world whose agents fetch directories, or refuse them.
type carrying struct {
	*world
	x       *index
	dirs    map[unit.Name]string
	full    string   // the units that machines refuse, as "m2/a.service m3/a.service"
	fetches []string // as "m2/a.service [/var/lib/a]"
	clock   int64
}

// newCarrying runs units on m1. Each is a name and its options.
func newCarrying(t *testing.T, machines string, units ...string) *carrying {
	c := &carrying{world: newWorld(t, machines), dirs: map[unit.Name]string{}}
	for _, text := range units {
		name, options, _ := strings.Cut(text, " ")
		c.say(fmt.Sprintf("unit %s launched %s\nassigned m1 %[1]s launched", name, options))
		if _, rest, has := strings.Cut(options, "StateDirectory="); has {
			c.dirs[unit.Name(name)] = "/var/lib/" + strings.Fields(rest)[0]
		}
	}
	c.x = c.index(nil)
	c.work()
	return c
}

// work carries the assignments out, and lists them.
func (c *carrying) work() (places []string) {
	for _, rec := range c.records(registry.Prefix(registry.AssignmentsPrefix)) {
		a, _ := registry.Decode[registry.Assignment](rec)
		place := strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix)
		machine, name, _ := strings.Cut(place, "/")
		id := registry.MachineID(machine)
		observed := registry.ObservedKey(id, unit.Name(name))
		places = append(places, place)
		switch {
		case a.Target == registry.Target_GONE:
			c.remove(rec.Key)
			c.remove(observed)
		case len(c.records(registry.Single(observed))) > 0:
		case a.Carry != nil && strings.Contains(c.full, place):
			c.observed(id, unit.Name(name), "inactive", []string{"reason=no-data(is full)"})
		default:
			if a.Carry != nil {
				c.fetches = append(c.fetches, fmt.Sprint(place, " ", slices.Sorted(maps.Keys(a.Carry.Used))))
			}
			c.clock++
			if dir := c.dirs[unit.Name(name)]; dir != "" {
				c.put(registry.VolumeKey(id, dir), &registry.Volume{Units: []string{name}, UsedUnixMs: c.clock})
			}
			c.observed(id, unit.Name(name), "active", nil)
		}
	}
	return places
}

// rest lets the engine and the agents go on until nothing changes, and lists the assignments.
func (c *carrying) rest() string {
	c.t.Helper()
	var story []string
	quiet := 0
	for range 40 {
		c.feed(c.x, start)
		said := c.carryOut(c.x.decided(start))
		story = append(story, said)
		places := c.work()
		if quiet++; said != "" {
			quiet = 0
		}
		if quiet == 2 {
			return strings.Join(places, " ")
		}
	}
	c.t.Fatalf("the units never come to rest:\n%s", strings.Join(story, "\n"))
	return ""
}

const twoCurrent = "machine m1\nmachine m2\n"

func TestUnitStaysWithADirectoryThatNoMachineTakes(t *testing.T) {
	const a = "a.service StateDirectory=a"
	const b = "b.service StateDirectory=b"
	for _, units := range [][]string{
		{a},
		{a, b + " MachineOf=a.service"},
		{a + " MachineOf=b.service", b},
		{a + " MachineOf=b.service", "b.service", "c.service MachineOf=b.service"},
		{a, b + " Requires=a.service"},
		{a + " MachineOf=b.service", b + " Requires=c.service", "c.service"},
	} {
		for _, third := range []string{"none", "full", "free"} {
			t.Run(fmt.Sprint(units, third), func(t *testing.T) {
				c := newCarrying(t, twoCurrent, units...)
				c.full = "m2/a.service"
				if third != "none" {
					c.say("machine m3")
				}
				if third == "full" {
					c.full += " m3/a.service"
				}
				want := c.rest()
				if third == "free" {
					want = strings.ReplaceAll(want, "m1/", "m3/")
				}
				c.say("drain m1")
				if got := c.rest(); got != want {
					t.Fatalf("got %q, want %q", got, want)
				}
				why := ""
				for _, pending := range c.records(registry.Prefix("pending/")) {
					why += string(pending.Value)
				}
				if strings.Contains(why, "is full") == (third == "free") {
					t.Errorf("the units wait for %q", why)
				}
			})
		}
	}
}

func TestRefusalOfADirectoryEndsWithItsMove(t *testing.T) {
	const a = "a.service StateDirectory=a"
	for _, units := range [][]string{
		{a},
		{a + " MachineOf=b.service", "b.service"},
		{a, "b.service StateDirectory=b Requires=a.service"},
	} {
		for name, steps := range map[string][]string{
			"a removal":           {"dies m1\nremoved m1"},
			"another drain":       {"restore m1", "drain m1"},
			"a drain of the next": {"machine m3", "drain m3"},
		} {
			t.Run(fmt.Sprint(units, name), func(t *testing.T) {
				c := newCarrying(t, twoCurrent, units...)
				c.full = "m2/a.service"
				c.say("drain m1")
				got := c.rest()
				if strings.Contains(got, "m2/") {
					t.Fatalf("the units are on %q, although m2 is full", got)
				}
				want := strings.ReplaceAll(got, "m1/", "m2/")
				c.full = ""
				for _, step := range steps {
					c.say(step)
					got = c.rest()
				}
				if got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			})
		}
	}
}

func TestRefusedMoveIsNotRepeated(t *testing.T) {
	const a = "a.service StateDirectory=a"
	for moved, units := range map[string][]string{
		"a.service launched StateDirectory=a": {a},
		"b.service launched":                  {a + " MachineOf=b.service", "b.service"},
	} {
		c := newCarrying(t, twoCurrent, units...)
		c.full = "m2/a.service"
		want := c.rest()
		c.say("unit " + moved + " wish:m2")
		if got := c.rest(); got != want {
			t.Errorf("%q: got %q, want %q", units, got, want)
		}
	}
}

func TestTiedUnitsFetchTheOuterDirectory(t *testing.T) {
	const par = "par.service StateDirectory=par"
	const kid = "kid.service StateDirectory=par/kid"
	const outerFirst = "[m2/kid.service [/var/lib/par /var/lib/par/kid] m2/par.service [/var/lib/par]]"
	for want, pairs := range map[string][][]string{
		outerFirst: {
			{par, kid + " MachineOf=par.service"},
			{par + " MachineOf=kid.service", kid},
			{par + " Requires=kid.service", kid},
		},
		"[m2/kid.service [/var/lib/par/kid] m2/par.service [/var/lib/par]]": {{par, kid}},
	} {
		for _, units := range pairs {
			c := newCarrying(t, twoCurrent, units...)
			c.say("drain m1")
			c.rest()
			if got := fmt.Sprint(slices.Sorted(slices.Values(c.fetches))); got != want {
				t.Errorf("%q fetch %s, want %s", units, got, want)
			}
		}
	}
}

func TestRebalanceCarriesADirectory(t *testing.T) {
	c := newCarrying(t, twoCurrent, "a.service StateDirectory=a", "b.service StateDirectory=b")
	c.rest()
	clone := c.index(nil)
	clear(c.known)
	c.feed(clone, start)
	clone.decided(start)
	moves := slices.Collect(clone.Cluster.Rebalance(clone.assigner.Mobility))
	if len(moves) != 1 || moves[0].Unit != "a.service" {
		t.Fatalf("the moves are %v", moves)
	}
	c.say("unit a.service launched StateDirectory=a wish:" + string(moves[0].To[0]))
	if got := fmt.Sprint(c.rest(), c.fetches); got != "m1/b.service m2/a.service[m2/a.service [/var/lib/a]]" {
		t.Errorf("got %s", got)
	}
}

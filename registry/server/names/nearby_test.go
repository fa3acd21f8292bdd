package names

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

const plainText = "[Service]\nExecStart=/bin/true\n"

func (c cluster) submitIn(set string, name unit.Name, more string) {
	text := []byte(plainText + more)
	c.write(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text},
		registry.Op{Key: registry.UnitKey(name), Value: registry.Encode(&registry.Unit{File: string(unit.HashOf(text)), Target: registry.Target_LAUNCHED, Set: set})})
}

func (c cluster) assign(m registry.MachineID, name unit.Name) {
	c.write(registry.Op{Key: registry.AssignmentKey(m, name), Value: registry.Encode(&registry.Assignment{Generation: 1})})
}

// followNearby returns a function that checks the next news of machine a's list; "-" is none.
func (c cluster) followNearby() (f *follower, expect func(string)) {
	see := func() *status.Snapshot { return status.New(c.cache.View(), nil, status.Health{}, time.Now()) }
	f = newFollower()
	c.follow(f, []string{nearbyKey("a")}, see)
	return f, func(want string) {
		c.Helper()
		got := "-"
		for _, line := range c.changedLines(f, see) {
			var n api.NamedUnits
			if err := json.Unmarshal(line, &n); err != nil || n.Name != api.NearbyName {
				c.Fatalf("%s: %v", line, err)
			}
			got = strings.Join(n.Aliases, " ")
		}
		if got != want {
			c.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestNearbyNamesFollowTheMachinesUnits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := following(t, "other")
		c.submitIn("shop", "web.service", "")
		c.submitIn("shop", "postgres.service", "[X-Cluster]\nName=db\n")
		c.submitIn("blog", "wiki.service", "")
		c.submitIn("", "mail.service", "")
		c.submitIn("", "exporter.service", "[X-Cluster]\nGlobal=yes\n")
		f, expect := c.followNearby()
		expect("")
		c.assign("a", "web.service")
		expect("db postgres set:shop web")
		c.assign("b", "wiki.service")
		c.submitIn("blog", "search.service", "")
		if len(f.pending) > 0 {
			t.Error("another machine's application causes work")
		}
		c.submitIn("shop", "postgres.service", "")
		expect("postgres set:shop web")
		c.submitIn("blog", "web.service", "")
		expect("search set:blog web wiki")
		c.remove(registry.AssignmentKey("a", "web.service"))
		expect("")
		if c.leave(f); len(c.nearby.machines) > 0 {
			t.Error("the machine is still followed")
		}
	})
}

func TestAMachineGetsOnlyItsOwnApplications(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := following(t, "other")
		for _, name := range []unit.Name{"db.service", "cache.service", "payroll.service"} {
			c.submitIn("", name, "")
		}
		c.submitIn("", "report.service", "[Unit]\nAfter=cache.service\n[X-Cluster]\nAfter=db.service\n")
		c.submitIn("shop", "web.service", "")
		c.assign("a", "web.service")
		_, expect := c.followNearby()
		expect("set:shop web")
		c.assign("a", "report.service")
		expect("cache db report set:shop web")
	})
}

func TestLargeNamesAndApplicationsAreNotNearby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := following(t, "other")
		c.submitIn("shop", "db.service", "")
		c.assign("a", "db.service")
		c.submitIn("shop", "web@.service", "")
		for i := range api.NearbyPlacesMax {
			c.submitIn("shop", unit.Name(fmt.Sprintf("web@%d.service", i)), "")
		}
		f, expect := c.followNearby()
		expect("db set:shop web")
		c.submitIn("shop", "web@more.service", "")
		expect("db set:shop")
		for i := range applicationMax + 1 {
			c.submitIn("shop", unit.Name(fmt.Sprintf("job%d.service", i)), "")
		}
		expect("-")
		if c.submitIn("shop", "last.service", ""); len(f.pending) > 0 {
			t.Error("a new name in a large application causes work")
		}
	})
}

func TestAFullListKeepsTheMachinesOwnNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := following(t, "other")
		for _, set := range []string{"", "a", "b", "c", "d", "e"} {
			for i := range applicationMax - 1 {
				c.submitIn(set, unit.Name(fmt.Sprintf("%sapp%d.service", set, i)), "")
			}
			c.assign("a", unit.Name(set+"app0.service"))
		}
		c.submitIn("wiki", "wiki-db.service", "")
		c.submitIn("wiki", "wiki-web.service", "[X-Cluster]\nAfter=wiki-db.service\n")
		c.assign("a", "wiki-web.service")
		found := api.NamedUnits{Name: nearbyKey("a")}
		c.findNearby(&found, status.New(c.cache.View(), nil, status.Health{}, time.Now()))
		for name, want := range map[string]bool{"wiki-web": true, "wiki-db": true, "set:wiki": true, "app0": true, "app1": false} {
			if slices.Contains(found.Aliases, name) != want {
				t.Errorf("%s is listed: %t", name, !want)
			}
		}
		if len(found.Aliases) != nearbyMax {
			t.Errorf("the list has %d names", len(found.Aliases))
		}
	})
}

// A new name changes the list of every machine, of which there may be thousands.
func TestMachinesShareTheWorkForAnApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := following(t, "other")
		for i := range applicationMax {
			c.submitIn("shop", unit.Name(fmt.Sprintf("app%d.service", i)), "")
		}
		p := status.New(c.cache.View(), status.NewFiles(), status.Health{}, time.Now())
		if allocations := testing.AllocsPerRun(10, func() { c.namesOfSet("shop", p) }); allocations >= applicationMax {
			t.Errorf("each machine decodes all units again: %v allocations", allocations)
		}
		c.submitIn("shop", "app0.service", "[X-Cluster]\nGlobal=yes\n")
		if slices.Contains(c.namesOfSet("shop", status.New(c.cache.View(), nil, status.Health{}, time.Now())), "app0") {
			t.Error("a unit that has become global is still listed")
		}
	})
}

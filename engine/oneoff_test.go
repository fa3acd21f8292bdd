package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
)

// oneOffWorld has a one-off unit of the set shop on m1, with its lease, beside an ordinary unit.
func oneOffWorld(t *testing.T) *world {
	w := newWorld(t, `machine m1
		machine m2
		unit web.service launched set:shop
		assigned m2 web.service launched
		observed m2 web.service inactive
		unit run.service launched set:shop
		assigned m1 run.service launched
		observed m1 run.service active`)
	u := w.lookUp("run.service")
	u.OneOff = true
	w.put(registry.UnitKey("run.service"), u)
	w.commit(registry.Op{Key: unitcalls.OneOffKey("shop", "run.service")})
	return w
}

func TestOneOffUnitsEnd(t *testing.T) {
	for _, test := range []struct {
		name, event string
		leaseOf     string // the set that has a lease for the name afterwards
		want        string // why it is destroyed
	}{
		{"it stays while its client does", "", "shop", ""},
		{"the client is lost", "", "", "its client is gone"},
		{"another set's lease does not count", "", "blog", "its client is gone"},
		{"the command ends", "observed m1 run.service inactive", "shop", "its command has ended"},
		{"a failed start waits for its client", "observed m1 run.service failed", "shop", ""},
		{"its machine dies", "dies m1", "shop", "its machine is lost"},
		{"its machine shuts down", "shutdown m1", "shop", "its machine is lost"},
		{"another machine dies", "dies m2", "shop", ""},
	} {
		for _, leader := range []string{"the same leader", "a new leader"} {
			t.Run(test.name+"/"+leader, func(t *testing.T) {
				w := oneOffWorld(t)
				x := w.index(nil)
				w.carryOut(x.decided(start))
				w.say(test.event)
				if test.leaseOf != "shop" {
					w.commit(registry.Op{Delete: registry.Single(unitcalls.OneOffKey("shop", "run.service"))}, registry.Op{Key: unitcalls.OneOffKey(test.leaseOf, "run.service")})
				}
				if leader == "a new leader" {
					x = w.index(nil)
				}
				wrote := ""
				for pass := range 5 {
					now := start.Add(time.Duration(pass) * time.Minute)
					w.feed(x, now)
					wrote += w.carryOut(x.decided(now)) + "\n"
				}
				if strings.Contains(wrote, "assignments/m2/run.service") {
					t.Errorf("it was placed again:\n%s", wrote)
				}
				if got := w.lookUp("web.service"); got.GetTarget() != registry.Target_LAUNCHED {
					t.Errorf("the ordinary unit is %v", got)
				}
				if len(w.records(registry.Single(registry.UnitKey("run.service")))) == 0 && test.want != "" {
					return // its machine need not confirm the removal
				}
				if got := w.lookUp("run.service"); got.GetWhy() != test.want || (got.GetTarget() == registry.Target_GONE) != (test.want != "") {
					t.Errorf("it is %v, want the reason %q, after:\n%s", got, test.want, wrote)
				}
			})
		}
	}
}

package engine

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// extendFile adds text to a unit's file.
func (w *world) extendFile(name unit.Name, more string) {
	u := w.lookUp(string(name))
	text := []byte(string(w.records(registry.Single(registry.FileKey(unit.Hash(u.File))))[0].Value) + "\n" + more + "\n")
	w.commit(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
	u.File = string(unit.HashOf(text))
	w.put(registry.UnitKey(name), u)
}

func TestFailoverDoesNotAwaitAStrandedDependency(t *testing.T) {
	const stored = "volume m1 store db.service"
	const health = "AwaitsHealth=db"
	for _, c := range []struct{ name, options, data, condition, end, awaited string }{
		{name: "its data is on the lost machine", data: stored},
		{name: "it must be healthy", data: stored, condition: health},
		{name: "it is pinned", options: "MachineID=m1", condition: health},
		{name: "its machine may reboot", data: stored, condition: health, end: "shutdown m1\n", awaited: "db.service"},
		{name: "it moves too", awaited: "db.service"},
		{name: "it moves, and must be healthy", condition: health, awaited: "db.service"},
	} {
		t.Run(c.name, func(t *testing.T) {
			db := "unit db.service launched Volume=store " + c.options
			w := newWorld(t, "machine m1\n"+db+"\nunit app.service launched\n"+c.data)
			w.extendFile("db.service", "[X-Compose]\nService=db\nMustBeHealthy=yes")
			w.extendFile("app.service", "[Unit]\nAfter=db.service\n[X-Compose]\nService=app\n"+c.condition)
			x := w.index(nil)
			w.carryOut(x.decided(start))
			w.say("machine m2\n" + c.end + "dies m1")
			for pass := range 5 {
				now := start.Add(time.Duration(pass) * time.Minute)
				w.feed(x, now)
				t.Log(w.carryOut(x.decided(now)))
			}
			moved := w.records(registry.Single(registry.AssignmentKey("m2", "app.service")))
			if len(moved) == 0 {
				t.Fatal("the service has not moved")
			}
			a, err := registry.Decode[registry.Assignment](moved[0])
			if err != nil || a.Order == nil || a.Order.Awaited != c.awaited {
				t.Errorf("its order is %v, %v; want it to await %q", a.GetOrder(), err, c.awaited)
			}
		})
	}
}

func TestFailoverAwaitsOnlyWhatAVolumeCanServe(t *testing.T) {
	const both = "dies m1\ndies m2"
	for _, c := range []struct{ name, deaths, health, waiter, awaited string }{
		{"a standby is left", "dies m1", "", "app.service", "db.service"},
		{"all copies are lost", both, "", "app.service", ""},
		{"its client may yet work", both, "starting", "web.service", "app.service"},
		{"its client fails", both, "unhealthy", "web.service", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newGroupWorld(t, `unit db.service launched Volume=store Copies=2
unit app.service launched MachineID=m3
unit web.service launched MachineID=m3`)
			const service = "[X-Compose]\nMustBeHealthy=yes\nService="
			w.extendFile("db.service", service+"db")
			w.extendFile("app.service", service+"app\nAwaitsHealth=db\n[Unit]\nAfter=db.service")
			w.extendFile("web.service", service+"web\nAwaitsHealth=app\n[Unit]\nAfter=app.service")
			w.has("store", "m1", "m2")
			w.say("assigned m1 db.service launched\n" + c.deaths)
			if c.deaths == both {
				w.say("confirmed m1\nconfirmed m2")
			}
			x := w.index(nil)
			for pass := range 8 {
				if pass == 5 && c.health != "" {
					w.say("observed m3 app.service active health=" + c.health)
				}
				now := start.Add(time.Duration(pass) * time.Minute)
				w.feed(x, now)
				t.Log(w.carryOut(x.decided(now)))
			}
			key := registry.AssignmentKey("m3", unit.Name(c.waiter))
			a, err := registry.Decode[registry.Assignment](w.records(registry.Single(key))[0])
			if err != nil || a.Order == nil || a.Order.Awaited != c.awaited {
				t.Errorf("its order is %v, %v; want it to await %q", a.GetOrder(), err, c.awaited)
			}
		})
	}
}

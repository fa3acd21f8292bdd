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
	for _, c := range []struct{ name, data, condition, awaited string }{
		{"its data is on the lost machine", "volume m1 store db.service", "", ""},
		{"it must be healthy", "volume m1 store db.service", "AwaitsHealth=db", "db.service"},
		{"it moves too", "", "", "db.service"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, "machine m1\nunit db.service launched Volume=store\nunit app.service launched\n"+c.data)
			w.extendFile("db.service", "[X-Compose]\nService=db\nMustBeHealthy=yes")
			w.extendFile("app.service", "[Unit]\nAfter=db.service\n[X-Compose]\nService=app\n"+c.condition)
			x := w.index(nil)
			w.carryOut(x.decided(start))
			w.say("machine m2\ndies m1")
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

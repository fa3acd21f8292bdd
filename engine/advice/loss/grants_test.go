package loss

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
)

func TestAGrantOutlastsTheQuorum(t *testing.T) {
	type dataset = registry.Dataset
	for _, tt := range []struct {
		name    string
		lost    registry.MachineID
		change  func(*dataset)
		granted bool
		want    bool
	}{
		{"holder and standby remain", "m3", func(*dataset) {}, true, true},
		{"the standby is lost", "m2", func(*dataset) {}, true, false},
		{"one of two standbys is lost", "m3", func(d *dataset) { d.Grant.Grantors = []string{"m2", "m3"} }, true, false},
		{"the standby is dead already", "m3", func(d *dataset) { d.Grant.Grantors = []string{"m4"} }, true, false},
		{"no standby grants", "m3", func(d *dataset) { d.Grant.Grantors = nil }, true, false},
		{"the grant is closed", "m3", func(d *dataset) { d.Grant.Open = false }, true, false},
		{"there is no grant", "m3", func(d *dataset) { d.Grant = nil }, true, false},
		{"the unit was started without a grant", "m3", func(*dataset) {}, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &dataset{Primary: "m1", Users: []string{"db.service"}, Grant: &registry.StandbyGrant{Primary: "m1", Open: true, Grantors: []string{"m2"}}}
			tt.change(d)
			store := mem.New(mem.Options{})
			observed := registry.Op{Key: registry.ObservedKey("m1", "db.service"), Value: registry.Encode(&registry.Observed{Granted: tt.granted})}
			if _, err := store.Commit(t.Context(), nil, append(d.Puts("rows"), observed)); err != nil {
				t.Fatal(err)
			}
			copied := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
			go func() { _ = copied.Run(t.Context()) }() // its only error is the context's
			synctest.Wait()
			facts := Read(status.New(copied.View(), nil, status.Health{}, time.Now()), 1)
			facts.reachable = machines{"m1": true, "m2": true, "m3": true}
			j := judgement{Facts: facts, lost: []registry.MachineID{tt.lost}}
			if got := j.keepsGrant("db.service", "m1"); got != tt.want {
				t.Errorf("%s: it runs on: %t", tt.name, got)
			}
		})
	}
}

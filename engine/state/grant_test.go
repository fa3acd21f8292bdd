package state

import (
	"iter"
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// orders is a view with the records of one dataset.
type orders []registry.Op

func (orders) Get(string) (registry.Record, bool) { return registry.Record{}, false }

func (all orders) Range(r registry.Range) iter.Seq[registry.Record] {
	var found []registry.Record
	for _, op := range all {
		if r.From <= op.Key && op.Key < r.To {
			found = append(found, registry.Record{Key: op.Key, Value: op.Value})
		}
	}
	return slices.Values(found)
}

func TestAReportCountsWhileItsUnitRunsOnAGrant(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*registry.Dataset, *registry.Observed)
		want   bool
	}{
		{"the standbys keep it running", func(*registry.Dataset, *registry.Observed) {}, true},
		{"they don't hear it", func(d *registry.Dataset, _ *registry.Observed) { d.Grant.RunsOn = false }, false},
		{"it was started without a grant", func(_ *registry.Dataset, o *registry.Observed) { o.Granted = false }, false},
		{"it uses another volume", func(d *registry.Dataset, _ *registry.Observed) { d.Users = nil }, false},
		{"an election has begun", func(d *registry.Dataset, _ *registry.Observed) { d.Phase = registry.DatasetPhase_DATASET_ELECTING }, false},
	} {
		d := &registry.Dataset{Primary: "m1", Users: []string{"db.service"}, Grant: &registry.StandbyGrant{Primary: "m1", RunsOn: true}}
		o := &registry.Observed{Granted: true}
		tt.change(d, o)
		if got := RunsOnGrant(orders(d.Puts("db")), "m1", "db.service", o); got != tt.want {
			t.Errorf("%s: got %t", tt.name, got)
		}
	}
}

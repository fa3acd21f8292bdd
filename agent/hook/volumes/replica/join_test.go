package replica

import (
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
)

func TestUnitWithoutCopiesWaitsForItsGroupsOrder(t *testing.T) {
	type order = registry.Dataset
	logs, base := []string{"logs"}, []string{"base"}
	for _, tt := range []struct {
		name    string
		order   *order
		attempt int64
		staged  []string
		starts  bool
	}{
		{name: "no order names its volume yet", order: &order{Volumes: base}},
		{name: "it is in the dataset", order: &order{Volumes: logs}, starts: true},
		{name: "it stays plain for now", order: &order{Volumes: base, Outside: logs}, starts: true},
		{name: "the service has not tried since the stop", order: &order{Volumes: base, Outside: logs, Joining: logs}, attempt: 4},
		{name: "it is staged", order: &order{Volumes: base, Outside: logs, Joining: logs}, attempt: 5, staged: logs},
		{name: "another container has it", order: &order{Volumes: base, Outside: logs, Joining: logs}, attempt: 5, starts: true},
	} {
		h := New(hook.Env{Machine: "m1"}, "", "", &store.Dir{}, nil)
		tt.order.Primary, h.orders["base"], h.attempt = "m1", tt.order, 5
		report := &registry.DatasetReplica{Volumes: tt.order.Volumes, Staged: tt.staged}
		h.reports = replica.Reports{"base": {Record: registry.Encode(report), Serves: true, Attempt: tt.attempt}}
		if _, why := h.admit(demand{unit: "side.service", volumes: logs, pooled: logs, starting: true}); (why == nil) != tt.starts {
			t.Errorf("%s: got %v", tt.name, why)
		}
		if got := h.starting(logs); len(got) > 0 != tt.starts {
			t.Errorf("%s: the service is to leave %v alone", tt.name, got)
		}
		if h.endStart("side.service"); len(h.starting(logs)) > 0 {
			t.Errorf("%s: its volume could never join", tt.name)
		}
	}
}

func TestRestoredOrderErasesNothing(t *testing.T) {
	o := &registry.Dataset{Volumes: []string{"base"}, Erased: []string{"logs"}, Term: &registry.Term{Epoch: 1}}
	if len(withoutErasures(o, 2).Erased) != 0 || len(withoutErasures(o, 1).Erased) != 1 {
		t.Error("want only an order of the present epoch to erase")
	}
	if withoutErasures(&registry.Dataset{Removed: true, Term: o.Term}, 2) != nil {
		t.Error("a merged dataset's name may be in use again")
	}
}

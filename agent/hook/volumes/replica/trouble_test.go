package replica

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

func TestTroubleKeepsWhatWasReported(t *testing.T) {
	type report = registry.DatasetReplica
	h := New(hook.Env{Store: mem.New(mem.Options{}), Machine: "m1"}, "", "", nil, nil)
	h.orders["db"] = &registry.Dataset{}
	h.noSocket.Store(true)
	one, two, m2 := &registry.Term{Count: 1}, &registry.Term{Count: 2}, []string{"m2"}
	for _, step := range []struct {
		name       string
		says, want *report
	}{
		{"no socket, and no report yet", nil, &report{Problem: socketStopped}},
		{"it serves", &report{Term: one, Live: one, InSync: m2}, &report{Term: one, Live: one, InSync: m2}},
		{"no socket", nil, &report{Term: one, Live: one, InSync: m2, Problem: socketStopped}},
		{"no pool", &report{Broken: "bad", BrokenTerm: two}, &report{Term: one, Live: one, InSync: m2, Broken: "bad", BrokenTerm: two}},
		{"a new pool", &report{Term: two}, &report{Term: two}},
	} {
		var reports replica.Reports
		if step.says != nil {
			reports = replica.Reports{"db": {Record: registry.Encode(step.says)}}
		}
		written, err := h.write(t.Context(), reports, nil)
		got, _ := registry.Decode[report](registry.Record{Value: written[registry.ReplicaReportsOf("m1")+"db"]})
		if step.want.Version = got.GetVersion(); err != nil || !proto.Equal(got, step.want) {
			t.Errorf("%s: got %v, %v; want %v", step.name, got, err, step.want)
		}
	}
}

package replica

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

func TestCopiesAreReportedBeforeTheMachineCounts(t *testing.T) {
	report := registry.Encode(&registry.DatasetReplica{Volumes: []string{"wal"}, Complete: true, Term: &registry.Term{Count: 7}})
	for answers, wantTerm := range map[bool]uint64{true: 7, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			records, dir, asked := mem.New(mem.Options{}), store.New(t.TempDir(), t.TempDir()), 0
			h := New(hook.Env{Store: records, Machine: "m1", Epoch: func() uint64 { return 2 }, Log: slog.New(slog.DiscardHandler)}, "", "", dir, nil)
			h.Dial = func(context.Context) (net.Conn, error) {
				asked++
				conn, service := net.Pipe()
				go func() {
					var orders replica.Orders
					if err := json.NewDecoder(service).Decode(&orders); err != nil || !orders.Unread {
						t.Errorf("the question withdraws the service's orders: %+v, %v", orders, err)
					}
					if answers {
						_ = json.NewEncoder(service).Encode(replica.Reports{"db": {Record: report}})
					}
				}()
				return conn, nil
			}
			h.ReportFirst(t.Context()) // it has no copy
			volumes := dir.Volumes()
			err := errors.Join(os.MkdirAll(volumes.Entry(""), 0o700),
				os.Symlink(volumes.PoolDir()+"/db/live/wal", volumes.Entry("wal")))
			if err != nil {
				t.Fatal(err)
			}
			h.ReportFirst(t.Context())
			h.ReportFirst(t.Context()) // the registry knows it
			found, err := records.Range(t.Context(), registry.Single(registry.ReplicaReportsOf("m1")+"db"))
			if err != nil || len(found.Records) != 1 || asked != 1 {
				t.Fatalf("%d reports after %d questions to the service: %v", len(found.Records), asked, err)
			}
			got, _ := registry.Decode[registry.DatasetReplica](found.Records[0])
			if !got.HasData() || got.Term.GetCount() != wantTerm || !slices.Equal(got.Volumes, []string{"wal"}) {
				t.Errorf("the service answers: %v; the report is %v", answers, got)
			}
		})
	}
}

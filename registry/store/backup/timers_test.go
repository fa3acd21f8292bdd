package backup

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/snapshot"
)

func TestRestoreKeepsLastRunOfTimer(t *testing.T) {
	const version, timer = registry.RecordVersion, "a.timer"
	ranAt := func(at int64) *registry.TimerState {
		return &registry.TimerState{Generation: 1, SinceUnixUs: 1, CoveredUnixUs: at, TriggeredUnixUs: at, StartedUnixUs: at, EndedUnixUs: at + 1}
	}
	record := func(key string, m registry.Message) registry.Record {
		return registry.Record{Key: key, Value: registry.Encode(m)}
	}
	assigned := func(m registry.MachineID, target registry.Target) registry.Record {
		return record(registry.AssignmentKey(m, timer), &registry.Assignment{Version: version, Target: target})
	}
	reported := func(m registry.MachineID, at int64, s *registry.TimerState) registry.Record {
		return record(registry.ObservedKey(m, timer), &registry.Observed{Version: version, LastTriggerUnixUs: at, Timer: s})
	}
	launched := assigned("m1", registry.Target_LAUNCHED)
	for _, c := range []struct {
		name       string
		records    []registry.Record
		kept, want *registry.TimerState
		last       int64
	}{
		{name: "it never moved", records: []registry.Record{launched, reported("m1", 7, ranAt(7))}, want: ranAt(7), last: 7},
		{name: "it ran since a move", records: []registry.Record{launched, reported("m1", 7, ranAt(7))}, kept: ranAt(3), want: ranAt(7), last: 7},
		{name: "it is leaving", records: []registry.Record{assigned("m1", registry.Target_GONE), reported("m1", 7, ranAt(7))}, want: ranAt(7), last: 7},
		{name: "its old machine is back", records: []registry.Record{launched, reported("m1", 7, ranAt(7)), reported("m2", 9, ranAt(9))}, want: ranAt(7), last: 7},
		{name: "only its last trigger is reported", records: []registry.Record{launched, reported("m1", 7, nil)}, last: 7},
		{name: "it has no report", records: []registry.Record{launched}, kept: ranAt(3), want: ranAt(3), last: 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			u := &registry.Unit{Version: version, Generation: 1, Target: registry.Target_LAUNCHED, Timer: c.kept, LastTriggerUnixUs: c.kept.GetTriggeredUnixUs()}
			records := append(c.records, record(registry.ClusterKey, &registry.Cluster{Version: version}), record(registry.UnitKey(timer), u))
			ops, _, err := Cluster{Cluster: snapshot.Cluster{Records: records}}.Restored(time.Now())
			if err != nil || len(ops) != 2 {
				t.Fatalf("got %v, %v; want the records of the unit and the cluster", ops, err)
			}
			u.Timer, u.LastTriggerUnixUs = c.want, c.last
			if got, err := registry.Decode[registry.Unit](registry.Record{Value: ops[0].Value}); err != nil || !proto.Equal(got, u) {
				t.Errorf("got  %v, %v\nwant %v", got, err, u)
			}
		})
	}
}

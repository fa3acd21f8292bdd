package feature

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

func fact(key, value string) string { return fmt.Sprintf(" facts{key:%q value:%q}", key, value) }

// What each release writes into its machine's record, apart from the version string.
var (
	factsIn2 = fact("fencing", "within 15s, away 15m0s")
	factsIn3 = factsIn2 + fact("set-names", "yes") + fact("volume-subpaths", "yes") + fact("volume-pool", "btrfs")
	factsIn4 = factsIn3 + fact("route-options", "yes") + fact("route-confirm", "yes") + fact("one-offs", "yes") +
		fact("volume-groups", "yes") + fact("volume-limits", "yes")
	fieldsIn3 = ` takes_reboots:true overlay_software:"a" ingress_software:"a" probe_software:"a"`
	fieldsIn4 = fieldsIn3 + ` path_software:"a"`
)

func parseMachine(t *testing.T, text string) *registry.Machine {
	t.Helper()
	m := &registry.Machine{}
	if err := prototext.Unmarshal([]byte(text), m); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestTheNumberOfAMachine(t *testing.T) {
	const stale = `software:"b" learner{software:"a"}` // a downgrade keeps the fields, and replaces the facts
	for _, tt := range []struct {
		about, record string
		want          Number
	}{
		{"0.1", `software:"a"`, 1},
		{"0.2", `software:"a" takes_reboots:true` + factsIn2, 2},
		{"0.3", `software:"a"` + fieldsIn3 + factsIn3, 3},
		{"0.4", `software:"a"` + fieldsIn4 + factsIn4, 4},
		{"a later release", factsIn4 + fact("release", "12"), 12},
		{"back to 0.4", stale + fieldsIn4 + factsIn4, 4},
		{"back to 0.3", stale + fieldsIn4 + factsIn3, 3},
		{"back to 0.2", stale + fieldsIn4 + factsIn2, 2},
		{"back to 0.1", stale + fieldsIn4, 1},
		{"metadata is no report", `metadata{key:"release" value:"5"} metadata{key:"one-offs" value:"yes"}`, 1},
		{"a report that is no number", factsIn4 + fact("release", "0.5"), 4},
		{"a worker can't seem older than workers", fact("worker", "yes") + fact("release", "1"), 4},
	} {
		if got := OfMachine(parseMachine(t, tt.record)); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.about, got, tt.want)
		}
	}
}

func TestOlderReleasesFindAllTheirSignals(t *testing.T) {
	got := Current.MarkMachine(parseMachine(t, `software:"a"`+factsIn2+fact("volume-pool", "btrfs")))
	want := parseMachine(t, `software:"a"`+fieldsIn4+factsIn4+fact("release", fmt.Sprintf("%d", Current)))
	if !proto.Equal(got, want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
	leader := Current.Candidate("m1", "boot").ProtoReflect()
	fields := leader.Descriptor().Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); field.Name() != "version" && !leader.Has(field) {
			t.Errorf("the leader's record lacks %s", field.Name())
		}
	}
	report := &registry.DatasetCopy{}
	MarkReport(report)
	if !report.TakesBarriers || !report.TakesGrants || OfReport(report) != Current {
		t.Errorf("the report is %v", report)
	}
}

func TestEachNumberIsReadBack(t *testing.T) {
	for n := Number(2); n <= Current+1; n++ {
		machine := OfMachine(n.MarkMachine(parseMachine(t, `software:"a"`+factsIn2)))
		leader := OfLeader(n.Candidate("m1", ""))
		if machine != n || leader != n {
			t.Errorf("%v: the machine has %v, and the leader %v", n, machine, leader)
		}
	}
}

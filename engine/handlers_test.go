package engine

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestHandlers(t *testing.T) {
	const three = "machine m1\nmachine m2\nmachine m3\n"
	const shared = three + `unit notify.service inactive
		unit a.service launched OnFailure=notify.service
		unit b.service launched OnSuccess=notify.service
		assigned m1 a.service launched
		assigned m2 b.service launched
		`
	const lent = shared + "assigned m1 notify.service loaded global\n assigned m2 notify.service loaded global\n"
	const named = "machine m1\n unit a.service launched OnFailure=notify@%n.service\n"
	for _, tt := range []struct {
		name  string
		steps []step
	}{
		{"it is loaded together with the unit", []step{{
			given: "machine m1\n unit notify.service inactive",
		}, {
			given: "unit a.service launched OnFailure=notify.service",
			want: `put assignments/m1/a.service launched g1
				put assignments/m1/notify.service loaded g1`,
		}, {}}},
		{"units that share it stay apart", []step{{
			given: shared,
			want: `put assignments/m1/notify.service loaded g1
				put assignments/m2/notify.service loaded g1`,
		}, {}}},
		{"it follows a unit, and leaves after it", []step{{
			given: lent,
		}, {
			given: "drain m1",
			want: `put assignments/m3/a.service launched g1 + put assignments/m1/a.service gone g1
				put assignments/m3/notify.service loaded g1`,
		}, {
			given: "observed m1 a.service inactive gone",
			want: `put assignments/m3/a.service launched g1
				delete assignments/m1/a.service + delete observed/m1/a.service`,
		}, {
			want: "put assignments/m1/notify.service gone g1",
		}}},
		{"it leaves a unit that no longer names it", []step{{
			given: lent,
		}, {
			given: "unit b.service launched g2",
			want: `put assignments/m2/b.service launched g2
				put assignments/m2/notify.service gone g1`,
		}}},
		{"a new text goes to all machines", []step{{
			given: lent,
		}, {
			given: "unit notify.service inactive g2 Nice=3",
			want: `put assignments/m1/notify.service loaded g2
				put assignments/m2/notify.service loaded g2`,
		}}},
		{"what it requires comes along", []step{{
			given: lent,
		}, {
			given: "unit mail.service inactive\n unit notify.service inactive g2 Requires=mail.service",
			want: `put assignments/m1/mail.service loaded g1
				put assignments/m2/mail.service loaded g1
				put assignments/m1/notify.service loaded g2
				put assignments/m2/notify.service loaded g2`,
		}}},
		{"started by hand it runs on one machine, and then comes back", []step{{
			given: lent,
		}, {
			given: "unit notify.service launched g2 Type=oneshot",
			want:  "put assignments/m2/notify.service gone g2",
		}, {
			given: "observed m2 notify.service inactive g2 gone result=",
			want:  "delete assignments/m2/notify.service + delete observed/m2/notify.service",
		}, {
			want: "put assignments/m1/notify.service launched g2",
		}, {
			given: "observed m1 notify.service inactive g2",
			want:  "put units/notify.service finished + put assignments/m1/notify.service loaded g2",
		}, {
			want: `put assignments/m1/notify.service loaded g2
				put assignments/m2/notify.service loaded g2`,
		}, {}}},
		{"handlers that name each other don't keep each other", []step{{
			given: `machine m1
				unit a.service inactive OnFailure=b.service
				unit b.service inactive OnFailure=a.service
				assigned m1 a.service loaded
				assigned m1 b.service loaded`,
			want: `put assignments/m1/a.service gone g1
				put assignments/m1/b.service gone g1`,
		}}},
		{"an instance is made, follows its template, and is removed", []step{{
			given: named + "unit notify@.service inactive OnFailure=notify@%n.service",
			want:  "put units/notify@a.service.service",
		}, {
			want: `put assignments/m1/a.service launched g1
				put assignments/m1/notify@a.service.service loaded g1`,
		}, {}, {
			given: "unit notify@.service inactive Nice=3 was:OnFailure=notify@%n.service",
			want:  "put units/notify@a.service.service",
		}, {
			want: "put assignments/m1/notify@a.service.service loaded g2",
		}, {
			given: "unit a.service launched g2",
			want: `put assignments/m1/a.service launched g2
				put assignments/m1/notify@a.service.service gone g2`,
		}, {
			given: "observed m1 notify@a.service.service inactive g2 gone",
			want:  "delete assignments/m1/notify@a.service.service + delete observed/m1/notify@a.service.service",
		}, {
			want: "delete units/notify@a.service.service",
		}, {}}},
		{"a template that is submitted later", []step{{
			given: named,
			want:  "put assignments/m1/a.service launched g1",
		}, {}, {
			given: "unit notify@.service inactive",
			want:  "put units/notify@a.service.service",
		}, {
			want: "put assignments/m1/notify@a.service.service loaded g1",
		}}},
	} {
		t.Run(tt.name, func(t *testing.T) { story(t, says{}, tt.steps...) })
	}
}

// A leader that has only listed the registry knows who needs a handler.
func TestHandlersStayWithANewLeader(t *testing.T) {
	w := newWorld(t, `machine m1
		unit alert.service inactive
		unit b.service launched OnFailure=alert.service
		assigned m1 alert.service loaded global
		assigned m1 b.service launched`)
	x, all := w.index(nil), w.records(registry.Everything())
	x.Records.SetView(snapshot(all))
	for _, rec := range all {
		x.load(rec, start)
	}
	x.finishLoad(start)
	if got := w.carryOut(x.decided(start)); got != "" {
		t.Errorf("it writes\n%s", got)
	}
}

package migration

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// reporter notes when the reports of a run begin and cease to say that it migrates.
type reporter struct {
	hook.Supervisor
	hook    *Hook
	started time.Time
	health  string
	last    *registry.Observed
	seconds []int
	refused []int // the same for saying that it does not listen
}

func (r *reporter) Report(_ context.Context, u unit.Name) {
	o := &registry.Observed{Active: "active", MainPid: 7, MainStartUnixUs: r.started.UnixMicro(), Health: r.health}
	r.hook.Annotate(u, o)
	if o.Migrating != r.last.GetMigrating() {
		r.seconds = append(r.seconds, int(time.Since(r.started).Seconds()))
	}
	if o.NotListening != r.last.GetNotListening() {
		r.refused = append(r.refused, int(time.Since(r.started).Seconds()))
	}
	r.last = o
}

func TestASlowServerWithDataIsMigrating(t *testing.T) {
	const port = "5432/tcp"
	const never = time.Hour
	for name, tt := range map[string]struct {
		expose, health, pod string
		readOnly            bool
		age, listensAfter   time.Duration
		want                []int
	}{
		"quick":                    {expose: port, listensAfter: time.Second},
		"slow":                     {expose: port, listensAfter: 30 * time.Second, want: []int{3, 60}},
		"very slow":                {expose: port, listensAfter: 9 * time.Minute, want: []int{3, 660}},
		"hanging":                  {expose: port, listensAfter: never, want: []int{3, 600}},
		"older than clusterd":      {expose: port, age: time.Minute, listensAfter: never, want: []int{60, 600}},
		"without data":             {expose: port, readOnly: true, listensAfter: never},
		"a worker":                 {listensAfter: never},
		"healthy without its port": {expose: port, health: "healthy", listensAfter: never},
		"listening, not healthy":   {health: "starting", want: []int{3, 600}},
		"in a pod":                 {expose: port, pod: "p"},
		"beside a pod's listener":  {expose: "80/tcp", pod: "p", want: []int{3, 600}},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &reporter{started: time.Now().Add(-tt.age), health: tt.health}
			c := &store.Container{Live: &store.Live{PID: 7}, Record: store.Record{
				Unit: "db.service", Network: "bridge", Pod: tt.pod, Expose: []string{tt.expose},
				Volumes: []store.Volume{{ReadOnly: tt.readOnly}},
			}}
			list := func() ([]*store.Container, error) { return []*store.Container{c}, nil }
			r.hook = New(hook.Env{Units: r}, t.TempDir(), list, func(int) map[uint16][]netip.Addr {
				if time.Since(r.started) < tt.listensAfter {
					return map[uint16][]netip.Addr{5432: {netip.IPv6Loopback()}}
				}
				return map[uint16][]netip.Addr{5432: {netip.IPv6Unspecified()}}
			})
			ctx, cancel := context.WithTimeout(t.Context(), never)
			defer cancel()
			r.Report(ctx, "db.service")
			r.hook.Run(ctx)
			if !slices.Equal(r.seconds, tt.want) || (r.last.MigratedUnixUs != 0) != (tt.want != nil) {
				t.Errorf("%s: it migrates for the seconds %v, want %v; last report: %v", name, r.seconds, tt.want, r.last)
			}
		})
	}
}

// Each row is one run of the same unit, after a restart of clusterd.
func TestOnlyAFormerServerIsExpectedToListen(t *testing.T) {
	const db = "db.service"
	const never = 24 * time.Hour
	dir := t.TempDir()
	c := &store.Container{Live: &store.Live{PID: 7}, Record: store.Record{
		Unit: db, Network: "bridge", Expose: []string{"5432/tcp"}, Volumes: []store.Volume{{}},
	}}
	list := func() ([]*store.Container, error) { return []*store.Container{c}, nil }
	for _, tt := range []struct {
		name, health      string
		age, listensAfter time.Duration
		wasGone           bool
		want              []int
	}{
		{name: "a worker", listensAfter: never},
		{name: "a server from before an upgrade", age: time.Hour},
		{name: "a slow start", listensAfter: time.Minute, want: []int{0, 60}},
		{name: "a quick start", listensAfter: time.Second, want: []int{0, 1}},
		{name: "an overdue start", listensAfter: 20 * time.Minute, want: []int{0, 1200}},
		{name: "it is a worker from now on", listensAfter: never, want: []int{0}},
		{name: "and is not waited for again", listensAfter: time.Minute},
		{name: "its check tells", health: "unhealthy", listensAfter: time.Minute},
		{name: "another unit of that name", wasGone: true, listensAfter: time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &reporter{started: time.Now().Add(-tt.age), health: tt.health}
			r.hook = New(hook.Env{Units: r}, dir, list, func(int) map[uint16][]netip.Addr {
				if time.Since(r.started) < tt.listensAfter {
					return nil
				}
				return map[uint16][]netip.Addr{5432: {netip.IPv6Unspecified()}}
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			if tt.wasGone {
				if err := r.hook.Notify(ctx, hook.Gone, hook.Unit{Name: db}); err != nil {
					t.Fatal(err)
				}
			}
			r.Report(ctx, db)
			r.hook.Run(ctx)
			if !slices.Equal(r.refused, tt.want) {
				t.Errorf("%s: it is not listening for the seconds %v, want %v", tt.name, r.refused, tt.want)
			}
		})
	}
}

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
}

func (r *reporter) Report(_ context.Context, u unit.Name) {
	o := &registry.Observed{Active: "active", MainPid: 7, MainStartUnixUs: r.started.UnixMicro(), Health: r.health}
	r.hook.Annotate(u, o)
	if o.Migrating != r.last.GetMigrating() {
		r.seconds = append(r.seconds, int(time.Since(r.started).Seconds()))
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
			r.hook = New(hook.Env{Units: r}, list, func(int) map[uint16][]netip.Addr {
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

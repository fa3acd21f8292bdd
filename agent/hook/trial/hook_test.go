package trial

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/extra"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// reports notes the state of a healthy run, which is watched for 10 s, at each report.
type reports struct {
	hook.Supervisor
	hook  *Hook
	began time.Time
	mu    sync.Mutex
	seen  []string
}

func (r *reports) Report(_ context.Context, u unit.Name) {
	o := &registry.Observed{Active: "active", Health: "healthy"}
	r.hook.Watch(u, 10*time.Second, o)
	r.mu.Lock()
	defer r.mu.Unlock()
	state := strings.TrimPrefix(o.Watch.String(), "WATCH_")
	if o.Watch.Alarms() && o.WatchReason == "" {
		state = "ONCE"
	}
	r.seen = append(r.seen, fmt.Sprint(state, " ", time.Since(r.began).Seconds()))
}

func TestStatesFollowTheChecks(t *testing.T) {
	const s = time.Second
	const ever = time.Hour
	for name, test := range map[string]struct {
		from, until time.Duration // checks that begin in this time are odd
		takes       time.Duration
		failure     string
		err         error
		want        string
	}{
		"all pass":          {want: "PASSED 10"},
		"one fails":         {from: 3 * s, until: 3*s + 1, failure: "no", want: "ONCE 3, OPEN 3.25, PASSED 10"},
		"the last fails":    {from: 10 * s, until: 10*s + 1, failure: "no", want: "ONCE 10, PASSED 10.25"},
		"one spans the end": {from: 9 * s, until: 11 * s, takes: 1800 * time.Millisecond, want: "PASSED 12.6"},
		"all are slow":      {until: ever, takes: 4 * s, want: "PASSED 17.5"},
		"all fail":          {until: ever, failure: "no", want: "ONCE 1.5, DOUBTED 1.75, FAILED 7.75"},
		"none can be run":   {until: ever, err: errors.New("refused"), want: "ONCE 1.5, DOUBTED 1.75, FAILED 7.75"},
		"one times out":     {from: 3 * s, until: 4 * s, takes: 30 * s, failure: "slow", want: "DOUBTED 5, PASSED 33"},
		"two fail later":    {from: 13 * s, until: 14 * s, failure: "no", want: "PASSED 10, ONCE 13, DOUBTED 13.25, PASSED 14.75"},
		"or much later":     {from: 75 * s, until: ever, failure: "no", want: "PASSED 10"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &reports{began: time.Now()}
			check := func(ctx context.Context, _ unit.Name) (extra.Result, error) {
				if age := time.Since(r.began); age < test.from || age >= test.until {
					return extra.Result{}, nil
				}
				backoff.Sleep(ctx, test.takes)
				return extra.Result{Failure: test.failure, GracePeriod: 6 * s}, test.err
			}
			r.hook = New(hook.Env{Units: r}, Checks{Health: check})
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			r.Report(ctx, "web.service")
			r.hook.Run(ctx)
			synctest.Wait()
			want := "OPEN 0, " + test.want
			if got := strings.Join(r.seen, ", "); got != want {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
		})
	}
}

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

	"github.com/clusterd/clusterd/agent/healthcheck/extra"
	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/backoff"
	"github.com/clusterd/clusterd/unit"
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
	r.seen = append(r.seen, fmt.Sprint(strings.TrimPrefix(o.Watch.String(), "WATCH_"), " ", time.Since(r.began)))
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
		"all pass":           {want: "PASSED 10s"},
		"an early one fails": {from: 3 * s, until: 4 * s, failure: "exit 1", want: "DOUBTED 3s, OPEN 4.5s, PASSED 10s"},
		"the last one fails": {from: 10 * s, until: 11 * s, failure: "exit 1", want: "DOUBTED 10s, PASSED 11.5s"},
		"one spans the end":  {from: 9 * s, until: 11 * s, takes: 1800 * time.Millisecond, want: "PASSED 12.6s"},
		"all are slow":       {until: ever, takes: 4 * s, want: "PASSED 17.5s"},
		"all fail":           {until: ever, failure: "exit 1", want: "DOUBTED 1.5s, FAILED 7.5s"},
		"none can be run":    {until: ever, err: errors.New("refused"), want: "DOUBTED 1.5s, FAILED 7.5s"},
		"one times out":      {from: 3 * s, until: 4 * s, takes: 30 * s, failure: "slow", want: "DOUBTED 5s, PASSED 33s"},
		"they fail later":    {from: 13 * s, until: ever, failure: "exit 1", want: "PASSED 10s, DOUBTED 13s, FAILED 19s"},
		"or much later":      {from: 75 * s, until: ever, failure: "exit 1", want: "PASSED 10s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &reports{began: time.Now()}
			check := func(ctx context.Context, _ unit.Name) (extra.Result, error) {
				if age := time.Since(r.began); age < test.from || age >= test.until {
					return extra.Result{}, nil
				}
				backoff.Sleep(ctx, test.takes)
				return extra.Result{Failure: test.failure, Patience: 6 * s}, test.err
			}
			r.hook = New(hook.Env{Units: r}, Checks{Health: check})
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			r.Report(ctx, "web.service")
			r.hook.Run(ctx)
			synctest.Wait()
			want := "OPEN 0s, " + test.want
			if got := strings.Join(r.seen, ", "); got != want {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
		})
	}
}

package server

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

// A read waits for freshWait, unless its client is patient; see [api.HeaderPatience]. Such a read
// outlasts a stall of the registry. A silence of more than stallMax is an outage: reads then get
// their old answers quickly again, because status makes several of them, and is needed most then.
// Only a client with a timeout of its own waits longer, in requests of stallMax each.
const stallMax = control.WriteWait

// errAskAgain answers a client that has more patience than one request may take.
var errAskAgain = &api.Problem{
	Status: http.StatusGatewayTimeout, Exit: api.ExitNoAnswer, Err: registry.ErrNoAnswer,
	Message: "the cluster store did not answer; a majority of the control machines must be up",
}

// clientTimeoutKey holds the time until which a call's client waits; zero: it has no timeout.
type clientTimeoutKey struct{}

// withClientTimeout puts a read's patience into its context. Streams have none, since their clients
// take a long silence for a lost connection.
func withClientTimeout(call *api.Spec, r *http.Request) *http.Request {
	timeout, err := time.ParseDuration(r.Header.Get(api.HeaderPatience))
	isRead := call.Audit == "" && call.Media != api.MediaLines && call.Upgrade == ""
	if err != nil || !isRead {
		return r
	}
	var until time.Time
	if timeout > 0 {
		until = time.Now().Add(timeout)
	}
	return r.WithContext(context.WithValue(r.Context(), clientTimeoutKey{}, until))
}

// stall remembers since when reads get no answer from the registry.
type stall struct {
	mu    sync.Mutex
	since time.Time
}

// age is called at the beginning of a read. lastAnswer is when the registry was last heard from.
func (s *stall) age(lastAnswer time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since.After(lastAnswer) {
		return time.Since(s.since)
	}
	s.since = time.Now()
	return 0
}

// freshForReader waits for the registry as long as the call's client wants.
func (c *Control) freshForReader(ctx context.Context) (*status.Snapshot, error) {
	if p := handler.SnapshotOf(ctx); p != nil && p.Stale > 0 {
		return nil, registry.ErrNoAnswer
	} else if p != nil {
		return p, nil
	}
	age := c.stall.age(time.Now().Add(-c.Cache.Age()))
	until, isPatient := ctx.Value(clientTimeoutKey{}).(time.Time)
	if !isPatient {
		return c.freshWithin(ctx, freshWait)
	}
	wait := stallMax - age
	if !until.IsZero() {
		wait = time.Until(until)
	}
	p, err := c.freshWithin(ctx, min(max(wait, freshWait), stallMax).Round(freshAgain))
	if wait > stallMax && errors.Is(err, registry.ErrNoAnswer) {
		return nil, errAskAgain
	}
	return p, err
}

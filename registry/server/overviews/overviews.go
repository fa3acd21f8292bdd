package overviews

import (
	"context"
	"encoding/json"
	"io"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// changesPause is the least time between two lines about changes.
const changesPause = 50 * time.Millisecond

// Routes are the calls of the web page. e is what the caller sees.
func Routes(e *control.Env) []handler.Route {
	return []handler.Route{
		handler.JSON(overview.CallerCall, func(r *handler.Request, _ api.None) (*overview.Caller, error) {
			who := &overview.Caller{Name: r.Caller.ID.Name, Role: r.Caller.ID.Role, Sets: r.Caller.Sets}
			if r.Caller.IsMachine() { // it reads for its local users
				who.Name, who.Role = e.Cached().Called(registry.MachineID(who.Name)), pki.Viewer
			}
			return who, nil
		}),
		handler.JSON(overview.Call, func(r *handler.Request, _ api.None) (*overview.Overview, error) {
			p, err := e.Recent(r.Context())
			if err == nil {
				err = r.AwaitListTurn()
			}
			if err != nil {
				return nil, err
			}
			var machines []api.Machine
			if !r.Caller.IsDeployer() {
				machines = p.AllMachines(nil)
			}
			o := overview.Of(machines, unitstatus.Of(p).List(nil), monitorcalls.ReadAcknowledgements(p.View), p.Now)
			if o.Stale = p.Stale; e.Notice != nil {
				o.Notice = e.Notice()
			}
			return &o, nil
		}),
		handler.Raw(overview.ChangesCall, func(r *handler.Request) error {
			return r.Follow(func(ctx context.Context, out io.Writer) error { return sendChanges(ctx, e, out) })
		}),
	}
}

func sendChanges(ctx context.Context, e *control.Env, out io.Writer) error {
	beat := time.NewTicker(e.Heartbeat)
	defer beat.Stop()
	for stale := false; ; {
		changed := e.Cache.Changed()
		err := json.NewEncoder(out).Encode(overview.Change{Revision: e.Cache.Revision(), Stale: stale})
		backoff.Sleep(ctx, changesPause)
		for quiet := true; quiet && err == nil; {
			select {
			case <-ctx.Done():
				return handler.CutShort(ctx)
			case <-changed:
				quiet = false
			case <-beat.C:
				_, silent := e.Fresh(ctx)
				if quiet, stale = silent == nil && !stale || ctx.Err() != nil, silent != nil; quiet {
					_, err = out.Write([]byte{'\n'})
				}
			}
		}
		if err != nil {
			return nil // the caller has left
		}
	}
}

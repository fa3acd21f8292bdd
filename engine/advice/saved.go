package advice

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit/lib/backoff"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/answers"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/registry/status/simulation"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/registry/store/snapshot"
	"github.com/clusterd/clusterd/unit"
)

// savedCluster answers the API's calls about a saved cluster.
type savedCluster struct {
	snapshot.Cluster
	engine *engine.Engine
	cache  *registry.Cache
	files  *status.Files
}

// answer returns the values with which a call is answered, each a line of JSON.
type answer func(*http.Request) ([]any, error)

// pattern is what selects a call in an http.ServeMux.
func pattern[In, Out any](call rpc.Call[In, Out]) string { return call.Method + " " + call.Path }

// handle answers a call with what f makes of its body.
func handle[In, Out any](mux *http.ServeMux, call rpc.Call[In, Out], f func(context.Context, In) ([]Out, error)) {
	mux.Handle(pattern(call), answer(func(r *http.Request) (values []any, err error) {
		var in In
		if r.Body != nil {
			if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
				return nil, err
			}
		}
		all, err := f(r.Context(), in)
		for _, out := range all {
			values = append(values, out)
		}
		return values, err
	}))
}

func unchanging(*http.Request) ([]any, error) {
	return nil, api.Refused("refused: this is a saved cluster, which can't be changed; leave out --snapshot")
}

// absent answers a call that needs a live machine. Its status tells the answer from an outage.
func absent(*http.Request) ([]any, error) {
	return nil, &api.Problem{Status: http.StatusNotImplemented, Exit: api.ExitNoAnswer, Message: api.NotInSnapshot}
}

func (p *savedCluster) calls() http.Handler {
	mux := http.NewServeMux()
	handle(mux, rpc.Of(api.VersionCall), func(context.Context, api.None) ([]api.Version, error) {
		return []api.Version{{Version: p.Version, Cluster: p.ID}}, nil
	})
	handle(mux, rpc.Of(api.ExplainCall), p.explain)
	handle(mux, rpc.Of(api.SimulateCall), p.simulate)
	handle(mux, machinecalls.SurvivalCall, func(ctx context.Context,
		in machinecalls.SurvivalRequest) ([]machinecalls.SurvivalReport, error) {
		report, err := Survival(ctx, p.engine, p.status(), in)
		return []machinecalls.SurvivalReport{report}, err
	})
	handle(mux, rpc.Of(api.NamesCall), func(_ context.Context, in api.NamesRequest) ([]api.NamedUnits, error) {
		return netstatus.NamesOf(p.status()).Resolve(in.Names), nil
	})
	handle(mux, rpc.Of(api.WatchCall), func(_ context.Context, in api.WatchRequest) ([]api.Unit, error) {
		return unitstatus.Of(p.status()).Named(in.Names), nil // none ever changes
	})
	handle(mux, attention.Call, func(ctx context.Context, _ api.None) ([]attention.Report, error) {
		saved := p.status()
		c := attention.Cluster{Machines: saved.AllMachines(nil), Units: unitstatus.Of(saved).List(nil), Now: saved.Now}
		subjects := api.Within("the saved cluster", http.StripPrefix(api.PathPrefix, mux))
		return []attention.Report{attention.Evaluate(ctx, c, subjects)}, nil
	})
	mux.HandleFunc(pattern(rpc.Of(api.FileCall)), p.file)
	for path, show := range answers.ByPath() {
		mux.Handle("GET "+path, answer(func(r *http.Request) ([]any, error) {
			value, err := show(p.status(), r)
			return []any{value}, err
		}))
	}
	// Nothing is changed in a saved cluster, so there is no change to check.
	for _, check := range []string{pattern(rpc.Of(api.DryRunApplyCall)), pattern(rpc.Of(api.DryRunApplySinceCall)),
		pattern(rpc.Of(api.DryRunRebootCall))} {
		mux.Handle(check, answer(func(*http.Request) ([]any, error) { return []any{api.DryRun{}}, nil }))
	}
	for _, live := range []string{"GET /", pattern(rpc.Of(api.ReadJournalCall)), pattern(rpc.Of(api.VerifyCall)),
		pattern(rpc.Of(api.LookCall)), pattern(rpc.Of(api.ExecCall)), pattern(rpc.Of(api.ExecOnCall))} {
		mux.Handle(live, answer(absent))
	}
	mux.Handle("/", answer(unchanging))
	return http.StripPrefix(api.PathPrefix, mux)
}

// ServeHTTP implements http.Handler.
func (s answer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	values, err := s(r)
	if err != nil {
		problem := api.ProblemOf(err)
		w.WriteHeader(problem.Status)
		values = []any{api.Error{Error: problem.Body()}}
	}
	for _, value := range values {
		_ = json.NewEncoder(w).Encode(value) // into memory
	}
}

// status is the cluster as it was. A silent machine counts as dead.
func (p *savedCluster) status() *status.Snapshot {
	return status.New(p.cache.View(), p.files, status.Health{
		Timeouts: status.Timeouts{AwayLimit: p.AwayLimit},
		Seen: func(_ registry.MachineID, living bool, _ registry.Revision) status.Presence {
			return status.Presence{Living: living}
		},
	}, p.Taken)
}

func (p *savedCluster) file(w http.ResponseWriter, r *http.Request) {
	hash := unit.Hash(r.PathValue("hash"))
	rec, ok := p.cache.Get(registry.FileKey(hash))
	if !ok {
		answer(func(*http.Request) ([]any, error) {
			return nil, api.NotFound("file %s: not in the cluster store", hash.Short())
		}).ServeHTTP(w, r)
		return
	}
	_, _ = w.Write(rec.Value) // into memory
}

func (p *savedCluster) explain(ctx context.Context, in api.ExplainRequest) ([]api.Explanation, error) {
	e, err := simulation.Of(p.status()).Explain(in, func(file []byte, systemd int) (api.Explanation, error) {
		return Explain(ctx, p.engine, in.Unit, file, systemd)
	})
	return []api.Explanation{e}, err
}

func (p *savedCluster) simulate(ctx context.Context, scenario api.Scenario) ([]api.Prospect, error) {
	would, err := simulation.Of(p.status()).Foresee(scenario)
	if err != nil {
		return nil, err
	}
	prospect, err := Foresee(ctx, p.engine, would)
	return []api.Prospect{prospect}, err
}

// Open returns a client that answers from a saved cluster, as it was then. It does so until
// ctx ends; closed waits for the end.
func Open(ctx context.Context, from snapshot.Cluster) (client *api.Client, closed func(), err error) {
	log := slog.New(slog.DiscardHandler)
	store := mem.New(mem.Options{First: from.Revision, Records: withLeader(from)})
	copied := registry.NewCache(store, []registry.Range{registry.Everything()}, log)
	eng, err := engine.New(engine.Config{
		Store: store, Cache: copied, Machine: "saved", Log: log,
		// A silent machine counts as dead; an absence is as long as it was then.
		Timing: engine.Timing{Grace: -1, AwayLimit: from.AwayLimit + time.Since(from.Taken)},
	})
	if err != nil {
		return nil, nil, err
	}
	var running sync.WaitGroup
	running.Go(func() { _ = copied.Run(ctx) })
	running.Go(func() { _ = eng.Run(ctx) })
	p := &savedCluster{Cluster: from, engine: eng, cache: copied, files: status.NewFiles()}
	return api.Within("the saved cluster", p.calls()), running.Wait, await(ctx, eng, copied)
}

// await waits until both have read everything.
func await(ctx context.Context, eng *engine.Engine, copied *registry.Cache) error {
	for {
		err := eng.Inspect(ctx, func(*placement.Cluster) {})
		if err == nil {
			return copied.Fresh(ctx)
		}
		if !errors.Is(err, registry.ErrNoAnswer) {
			return fmt.Errorf("read the saved cluster: %w", err)
		}
		backoff.Sleep(ctx, time.Millisecond)
	}
}

// withLeader returns a cluster's records with a leader among them: as long as
// there is one, no engine stands for election.
func withLeader(from snapshot.Cluster) []registry.Record {
	leader := registry.Record{Key: registry.LeaderKey, Value: registry.Encode(&registry.Leader{Machine: "saved"}), Created: 1, Modified: 1}
	return append(from.Records, leader)
}

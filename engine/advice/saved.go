package advice

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/snapshot"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// savedCluster answers the API's calls about a saved cluster.
type savedCluster struct {
	snapshot.Cluster
	engine *engine.Engine
	copy   *registry.Copy
	files  *status.Files
}

// answer is what one call is told: values in JSON, and what went wrong before or after them.
type answer func(*http.Request) ([]any, error)

// withBody makes an answer of a function that takes the request's decoded body.
func withBody[In any](f func(context.Context, In) ([]any, error)) answer {
	return func(r *http.Request) ([]any, error) {
		var in In
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			return nil, err
		}
		return f(r.Context(), in)
	}
}

func unchanging(*http.Request) ([]any, error) {
	return nil, api.Refused("refused: this is a saved cluster, which can't be changed; leave out --snapshot")
}

func absent(*http.Request) ([]any, error) {
	return nil, api.NoAnswer("this is a saved cluster, whose machines can't be asked; leave out --snapshot")
}

func (p *savedCluster) calls() http.Handler {
	calls := map[string]answer{
		"GET /version": func(*http.Request) ([]any, error) {
			return []any{api.Version{Version: p.Version, Cluster: p.ID}}, nil
		},
		"POST /explain": withBody(p.explain), "POST /simulate": withBody(p.simulate), "POST /names": withBody(p.names), "POST /watch": withBody(p.watch),
		"GET /": absent, "POST /journal": absent, "POST /verify": absent, "POST /units/{unit}/look": absent,
		"POST /units/{unit}/exec": absent, "POST /machines/{machine}/exec": absent,
		// Nothing is changed in a saved cluster, so there is no change to check.
		"POST /dry-run/": func(*http.Request) ([]any, error) { return []any{api.DryRun{}}, nil },
		"/":              unchanging,
	}
	for path, shown := range status.Answers() {
		calls["GET "+path] = func(r *http.Request) ([]any, error) {
			said, err := shown(p.status(), r)
			return []any{said}, err
		}
	}
	mux := http.NewServeMux()
	for pattern, call := range calls {
		mux.Handle(pattern, call)
	}
	mux.HandleFunc("GET /files/{hash}", p.file)
	return http.StripPrefix(api.PathPrefix, mux)
}

// ServeHTTP implements http.Handler.
func (s answer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	said, err := s(r)
	if err != nil {
		problem := api.ProblemOf(err)
		w.WriteHeader(problem.Status)
		said = []any{api.Error{Error: problem.Body()}}
	}
	for _, value := range said {
		_ = json.NewEncoder(w).Encode(value) // into memory
	}
}

// status is the cluster as it was. A silent machine counts as dead.
func (p *savedCluster) status() *status.Snapshot {
	return status.New(p.copy.View(), p.files, status.Health{
		Timeouts: status.Timeouts{AwayLimit: p.AwayLimit},
		Seen: func(_ registry.MachineID, living bool, _ registry.Revision) status.Presence {
			return status.Presence{Living: living}
		},
	}, p.Taken)
}

func (p *savedCluster) file(w http.ResponseWriter, r *http.Request) {
	hash := unit.Hash(r.PathValue("hash"))
	rec, ok := p.copy.Get(registry.FileKey(hash))
	if !ok {
		answer(func(*http.Request) ([]any, error) {
			return nil, api.NotFound("file %s: not in the registry", hash.Short())
		}).ServeHTTP(w, r)
		return
	}
	_, _ = w.Write(rec.Value) // into memory
}

func (p *savedCluster) explain(ctx context.Context, in api.ExplainRequest) ([]any, error) {
	e, err := p.status().Explain(in, func(file []byte, systemd int) (api.Explanation, error) {
		return Explain(ctx, p.engine, in.Unit, file, systemd)
	})
	return []any{e}, err
}

func (p *savedCluster) simulate(ctx context.Context, scenario api.Scenario) ([]any, error) {
	would, err := p.status().Foresee(scenario)
	if err != nil {
		return nil, err
	}
	prospect, err := Foresee(ctx, p.engine, would)
	return []any{prospect}, err
}

func (p *savedCluster) names(_ context.Context, in api.NamesRequest) (all []any, err error) {
	for _, leads := range p.status().Resolve(in.Names) {
		all = append(all, leads)
	}
	return all, nil
}

// watch tells how units were. None ever changes.
func (p *savedCluster) watch(_ context.Context, in api.WatchRequest) (all []any, err error) {
	for _, u := range p.status().UnitsNamed(in.Names) {
		all = append(all, u)
	}
	return all, nil
}

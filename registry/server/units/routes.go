package units

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/unit"
)

// Explainer says why a unit is where it is, or would be with the file src, which needs that
// version of systemd. A src of nil means its present file.
type Explainer func(ctx context.Context, name unit.Name, src []byte, systemd int, after ...api.Move) (api.Explanation, error)

type handlers struct {
	*route.Env
	engine Explainer
	newest api.ImageAsker
}

// Routes are the calls about units. The engine and the source of the newest images may be nil.
func Routes(e *route.Env, engine Explainer, newest api.ImageAsker) []route.Route {
	h := handlers{e, engine, newest}
	return []route.Route{
		route.Status(e, api.UnitsCall),
		route.Status(e, api.UnitCall),
		route.Status(e, api.HistoryCall),
		route.Raw(api.FileCall, h.getFile),
		route.Stream(api.WatchCall, h.watch),
		route.JSON(api.MoveCall, h.moveUnit),
		route.JSON(api.ExplainCall, h.explain),
		route.Raw(api.StatusCall, h.unitStatus),
		route.Raw(api.LocalStatusCall, h.localStatus),
		route.Raw(api.UnitTextCall, h.unitText),
		route.Raw(api.LocalTextCall, h.localText),
		route.JSON(api.UpdatesCall, h.updates),
		route.JSON(api.LocalNewestCall, h.localNewest),
	}
}

func (h handlers) getFile(r *route.Request) error {
	hash := unit.Hash(r.PathValue("hash"))
	// A file never changes, so an old copy's is as good as a new one's.
	rec, ok := h.Copy.Get(registry.FileKey(hash))
	if !ok {
		p, err := h.Fresh(r.Context())
		if err != nil {
			return err
		}
		if rec, ok = p.View.Get(registry.FileKey(hash)); !ok {
			return api.NotFound("file %s: not in the registry", hash.Short())
		}
	}
	_, _ = r.Content().Write(rec.Value) // an error means that the client is gone
	return nil
}

// explainMax is how long an engine may take to explain something.
const explainMax = 10 * time.Second

// explain answers from this machine's engine, whether or not it is the leader.
func (h handlers) explain(r *route.Request, in api.ExplainRequest) (*api.Explanation, error) {
	if h.engine == nil {
		return nil, api.NoAnswer("explain: this machine runs no engine to ask")
	}
	ctx, cancel := context.WithTimeout(r.Context(), explainMax)
	defer cancel()
	p := h.Cached()
	if len(in.File) == 0 {
		var err error
		if p, err = h.Fresh(ctx); err != nil {
			return nil, err
		}
	}
	e, err := p.Explain(in, func(src []byte, systemd int) (api.Explanation, error) {
		return h.engine(ctx, in.Unit, src, systemd, in.After...)
	})
	if err != nil {
		return nil, err
	}
	return &e, nil
}

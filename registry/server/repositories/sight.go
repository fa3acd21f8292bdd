package repositories

import (
	"bytes"
	"context"
	"regexp"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

// sightingForm bounds the location, the ID and the program, which are stored.
const sightingForm = `^[0-9a-f]{64} ([0-9a-f]{64})? [\w.-]{0,64}$`

// Routes are the calls about repositories.
func Routes(e *control.Env, w *control.Writer) []handler.Route {
	return []handler.Route{handler.JSON(repository.SightCall, func(r *handler.Request, s repository.Sighting) (*repository.Answer, error) {
		s.Machine = r.Caller.ID.Name
		answer, err := Sight(r.Context(), w, e.Now(), s)
		return &answer, err
	})}
}

// Sight answers a sighting, and stores what follows from it.
func Sight(ctx context.Context, w *control.Writer, now time.Time, s repository.Sighting) (answer repository.Answer, err error) {
	if !regexp.MustCompile(sightingForm).MatchString(s.Location + " " + s.ID + " " + s.Program) {
		return answer, api.BadRequest("a repository's location and ID are 64 hexadecimal digits, and the program is one word")
	}
	key := registry.RepositoriesPrefix + s.Location
	_, err = w.Update(ctx, func(p *status.Snapshot) (_ []registry.Precondition, _ []registry.Op, err error) {
		known := &registry.Repository{}
		if rec, has := p.View.Get(key); has {
			if known, err = registry.Decode[registry.Repository](rec); err != nil {
				return nil, nil, err
			}
		}
		var next *registry.Repository
		answer, next = repository.Judge(known, s, now)
		op := registry.Op{Key: key, Value: registry.Encode(next)}
		switch {
		case bytes.Equal(op.Value, registry.Encode(known)):
			return nil, nil, nil
		case bytes.Equal(op.Value, registry.Encode(&registry.Repository{})):
			op = registry.Op{Delete: registry.Single(key)}
		}
		return []registry.Precondition{p.View.Unchanged(key)}, []registry.Op{op}, nil
	})
	return answer, err
}

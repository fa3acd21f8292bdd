package units

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

const (
	asksMax   = 8                // at once
	askOneMax = 15 * time.Second // for one image
	askAllMax = 50 * time.Second // for all; a client waits for a minute
)

func (h handlers) localNewest(r *handler.Request, in api.VerifyFile) (*api.ImageAnswer, error) {
	if h.newest == nil {
		return nil, control.RunsNothing()
	}
	found, err := h.newest(r.Context(), in.Name, in.File)
	return &found, err
}

// imageQuery is one for a machine, and the updates that wait for the answer: units with one
// file want one image.
type imageQuery struct {
	ask     func(ctx context.Context) (api.ImageAnswer, error)
	updates []int
}

func (h handlers) updates(r *handler.Request, _ api.None) (*api.Updates, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	if err := r.AwaitListTurn(); err != nil {
		return nil, err
	}
	all, questions := h.imageQueries(p, r.URL.Query()["name"])
	r.EndTurn()
	ctx, cancel := context.WithTimeout(r.Context(), askAllMax)
	defer cancel()
	var asking sync.WaitGroup
	slots := make(chan struct{}, asksMax)
	for _, q := range questions {
		asking.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, askOneMax)
			defer cancel()
			found, err := q.ask(ctx)
			for _, i := range q.updates {
				recordAnswer(&all[i], found, err)
			}
		})
	}
	asking.Wait()
	return &api.Updates{Updates: all}, nil
}

// recordAnswer records what a machine found.
func recordAnswer(u *api.Update, found api.ImageAnswer, err error) {
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("ask for %s: no answer in %v; check that its image registry can be reached from there", u.Image, askOneMax)
	}
	if err != nil {
		u.Error = err.Error()
		return
	}
	if u.Newest = found.Digest; found.Built {
		u.Built, u.Present = true, found.Runs
	}
}

// imageQueries lists the launched units with AutoUpdate=, and what to ask for them.
func (h handlers) imageQueries(p *status.Snapshot, globs []string) ([]api.Update, []*imageQuery) {
	all := []api.Update{}
	var questions []*imageQuery
	open := map[string]*imageQuery{}
	for u := range unitstatus.Of(p).List(globs) {
		src := p.View.File(u.Hash)
		f, err := unit.Parse(string(u.Name), src)
		placed := slices.ContainsFunc(u.States, func(s api.UnitState) bool { return s.Assigned == api.TargetLaunched })
		if err != nil || u.Target != api.TargetLaunched || !placed {
			continue
		}
		asks, ok := container.UpdateOf(u.Name, f)
		if !ok {
			continue
		}
		up := api.Update{Unit: u.Name, Container: asks.Container, Image: asks.Image, Policy: asks.Policy, Hash: u.Hash}
		on := slices.IndexFunc(u.States, func(s api.UnitState) bool {
			return s.Assigned == api.TargetLaunched && p.Machine(s.Machine).Reachable()
		})
		record := registry.Lookup[registry.Unit](p.View, registry.UnitKey(u.Name))
		switch pushed := p.Images.Pushed(p.Images.SetFor(u.Name, u.Set, string(u.Hash)), up.Image).GetDigest(); {
		case strings.Contains(up.Image, "@"): // it never changes
		case pushed != "" && (registry.Pinned(record)[up.Image] == pushed || slices.Contains(u.OldImages, up.Image)): // otherwise it has Pull=never
			up.Present, up.Newest = registry.Present(record).GetImages()[up.Image], pushed
		case on < 0:
			up.Error = "no machine can be asked: " + handler.WhereIs(u)
		default:
			at := u.States[on]
			up.Present = presentImage(p, u.Name, at.Machine, up.Image)
			key := string(u.Hash) + " " + up.Image
			if up.Policy == "local" {
				key = string(u.Name) // each has a container of its own
			}
			if open[key] == nil {
				open[key] = &imageQuery{ask: h.asker(p, at, u.Name, src)}
				questions = append(questions, open[key])
			}
			open[key].updates = append(open[key].updates, len(all))
		}
		all = append(all, up)
	}
	return all, questions
}

// presentImage is the digest that an image of a unit's present version has. Until that is
// noted, it is what the unit's machine says.
func presentImage(p *status.Snapshot, name unit.Name, on registry.MachineID, image string) string {
	u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
	if digest := registry.Present(u).GetImages()[image]; digest != "" {
		return digest
	}
	return registry.Lookup[registry.Observed](p.View, registry.ObservedKey(on, name)).GetImages()[image]
}

// asker asks the machine that a unit is on.
func (h handlers) asker(p *status.Snapshot, at api.UnitState, name unit.Name, file []byte) func(context.Context) (api.ImageAnswer, error) {
	if at.Machine == h.Machine && h.newest != nil {
		return func(ctx context.Context) (api.ImageAnswer, error) { return h.newest(ctx, name, file) }
	}
	client, err := h.Peer(p, at.Machine)
	return func(ctx context.Context) (found api.ImageAnswer, _ error) {
		if err == nil {
			found, err = rpc.Do(ctx, client, calls.LocalNewestCall, api.VerifyFile{Name: name, File: file})
		}
		return found, control.MachineError(p, at.Machine, err)
	}
}

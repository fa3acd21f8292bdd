package images

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/run"
)

const (
	// othersMax is how many other machines are asked when all else has failed.
	othersMax = 16
	// A spread is used again for reuseFactor times as long as it took to compute.
	reuseFactor = 20
)

// spreads lets the machines of a large release share the reading of all assignments.
type spreads struct {
	mu    sync.Mutex
	known map[spreadKey]spread
}

type spreadKey struct {
	ref          run.Image
	architecture string
}

type spread struct {
	images.Spread
	until time.Time
}

func (s *spreads) get(key spreadKey, compute func() images.Spread) images.Spread {
	s.mu.Lock()
	defer s.mu.Unlock()
	began := time.Now()
	maps.DeleteFunc(s.known, func(_ spreadKey, old spread) bool { return began.After(old.until) })
	if _, has := s.known[key]; !has {
		if s.known == nil {
			s.known = map[spreadKey]spread{}
		}
		s.known[key] = spread{compute(), time.Now().Add(reuseFactor * time.Since(began))}
	}
	return s.known[key].Spread
}

func (h handlers) sources(r *handler.Request, in api.ImageName) (*api.ImageSources, error) {
	ref, err := parse(in.Image)
	if err != nil {
		return nil, err
	}
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	asker := callerOf(r)
	need := images.NeedOf(p, asker, ref)
	out := &api.ImageSources{Pushed: need == images.NeedsPushed}
	if need == images.NeedsPulled {
		out.Login, err = secrets.Login(p, h.authority, ref.Registry)
	}
	architecture := p.Machine(asker).Record.GetFacts()[registry.FactArch]
	isProgram := ref.Registry == bundle.ProgramRegistry // its image is the same for all processors
	shares := func(m registry.MachineID) bool {
		fits := isProgram || p.Machine(m).Record.GetFacts()[registry.FactArch] == architecture
		return p.Machine(m).Reachable() && sharesFor(p, m, need) && fits
	}
	if err != nil || need == images.NoNeed || !sharesFor(p, asker, need) {
		return out, err
	}
	spread := h.spreads.get(spreadKey{ref, architecture}, func() images.Spread { return images.SpreadOf(p, ref, shares) })
	first := spread.Sources(asker)
	for _, m := range first {
		out.Machines = append(out.Machines, sourceOf(p, m, !slices.Contains(spread.Have, m)))
	}
	for _, m := range others(p, spread) {
		if m != asker && !slices.Contains(first, m) && shares(m) && len(out.Others) < othersMax {
			out.Others, first = append(out.Others, sourceOf(p, m, false)), append(first, m)
		} else if len(out.Others) == othersMax {
			break
		}
	}
	return out, nil
}

// others lists all machines: those that have the image, then the drained ones, which a unit may have left.
func others(p *status.Snapshot, spread images.Spread) []registry.MachineID {
	var drained, rest []registry.MachineID
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if images.IsDrained(p, m) {
			drained = append(drained, m)
		} else {
			rest = append(rest, m)
		}
	}
	rand.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] }) // each attempt asks others
	return slices.Concat(spread.Have, drained, rest)
}

// sharesFor says whether a machine exchanges images of one kind.
func sharesFor(p *status.Snapshot, m registry.MachineID, need images.Need) bool {
	fact := p.Machine(m).Record.GetFacts()[registry.FactImages]
	return fact == registry.ImagesAll || fact == registry.ImagesPushed && need == images.NeedsPushed
}

func sourceOf(p *status.Snapshot, m registry.MachineID, coming bool) api.ImageSource {
	record := p.Machine(m).Record
	return api.ImageSource{MachineName: api.MachineName{Machine: m, Hostname: record.Hostname}, API: record.Api, Coming: coming}
}

func (h handlers) checkNeed(r *handler.Request, in api.ImageNeed) error {
	ref, err := parse(in.Image)
	if err != nil {
		return err
	}
	p, err := h.Recent(r.Context())
	if err != nil {
		return err
	}
	switch need := images.NeedOf(p, in.Machine, ref); {
	case backsUp(p, in.Machine, ref):
	case need == images.NoNeed:
		return api.Refused("machine %s has no unit with %s, and no order to keep it", p.Called(in.Machine), ref.Familiar())
	case !sharesFor(p, callerOf(r), need):
		return api.Refused("machine %s has Peers=no", p.Called(callerOf(r)))
	}
	return nil
}

// backsUp reports whether a machine may need an image for the cluster's scheduled backup.
func backsUp(p *status.Snapshot, m registry.MachineID, ref run.Image) bool {
	if _, scheduled := p.View.Get(registry.BackupScheduleKey); !scheduled || m != p.Leader {
		return false
	}
	return slices.ContainsFunc(images.Records(p.View), func(r *images.Record) bool { return r.IsPushed() && images.IsSame(r.Ref, ref) })
}

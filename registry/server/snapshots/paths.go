package snapshots

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/executable"
)

// Finder says what this machine has of some paths and devices.
type Finder func(subjects []string) map[string]registry.Finding

const (
	findWait    = 5 * time.Second // for all machines together
	askedAtOnce = 64
)

func (h Handlers) findLocal(_ *handler.Request, in volumecalls.PathSubjects) (*volumecalls.FoundPaths, error) {
	if h.Find == nil {
		return nil, control.RunsNothing()
	}
	return &volumecalls.FoundPaths{Findings: h.Find(in.Subjects)}, nil
}

// newSubjects returns the paths, devices and programs of some units for which the leader asks no machine yet.
// The first instance of a template stands for the others.
func newSubjects(view registry.View, adds []api.ForeseenUnit) []string {
	subjects, read := map[string]bool{}, map[unit.Hash]bool{}
	for i, add := range adds {
		if i > 0 && bytes.Equal(add.File, adds[i-1].File) || read[unit.HashOf(add.File)] {
			continue
		}
		read[unit.HashOf(add.File)] = true
		loaded, err := container.Load(add.Name, add.File)
		if err != nil {
			continue // the engine reports that, and bad options too
		}
		o, _ := loaded.File.Options(add.Name)
		needed := slices.Concat(o.HostPaths(), loaded.File.Devices(add.Name))
		if program := executable.Of(loaded.File, add.Name, &o).Path; program != "" {
			needed = append(needed, program)
		}
		for _, subject := range needed {
			if _, asked := view.Get(registry.ProbeKey(subject)); !asked && len(subjects) < registry.ProbesMax {
				subjects[subject] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(subjects))
}

// find asks all machines for subjects, as the leader will once a unit names them.
func (h Handlers) find(ctx context.Context, p *status.Snapshot, subjects []string) map[string]map[registry.MachineID]registry.Finding {
	if len(subjects) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, findWait)
	defer cancel()
	machines := p.AllMachines(nil)
	answers, errs := make([]volumecalls.FoundPaths, len(machines)), make([]error, len(machines))
	var asking sync.WaitGroup
	turns := make(chan struct{}, askedAtOnce)
	for i, m := range machines {
		if !p.Machine(m.ID).Reachable() {
			continue
		}
		var client *api.Client
		if client, errs[i] = h.Remote.Peer(p, m.ID); errs[i] == nil {
			turns <- struct{}{}
			asking.Go(func() {
				answers[i], errs[i] = rpc.Do(ctx, client, volumecalls.LocalFindPathsCall,
					volumecalls.PathSubjects{Subjects: subjects})
				<-turns
			})
		}
	}
	asking.Wait()
	found := map[string]map[registry.MachineID]registry.Finding{}
	allAnswered := !slices.ContainsFunc(errs, func(err error) bool { return err != nil })
	for _, subject := range subjects {
		on, isPresent := map[registry.MachineID]registry.Finding{}, false
		for i, m := range machines {
			if finding, has := answers[i].Findings[subject]; has {
				on[m.ID], isPresent = finding, isPresent || finding == registry.FindingPresent
			} else if !p.Machine(m.ID).Reachable() {
				on[m.ID] = registry.FindingUnknown
			}
		}
		// A machine that has not answered may have it, so the subject then stays open.
		if isPresent || allAnswered {
			found[subject] = on
		}
	}
	return found
}

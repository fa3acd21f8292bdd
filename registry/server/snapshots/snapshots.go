package snapshots

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/policy/rotation"
	"github.com/clusterd/clusterd/registry/server/admission"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/machines"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/simulation"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/snapshot"
)

// Handlers answer these calls.
type Handlers struct {
	*control.Env
	Remote    *control.Remote
	Find      Finder // nil: this machine runs no units
	Keys      admission.Keys
	Version   string // of this software
	AwayLimit time.Duration
	// Foresee computes the result of a scenario; nil: there is no engine to ask.
	Foresee func(ctx context.Context, f api.Foreseen) (api.Prospect, error)
	// Survival judges the loss of machines; nil: there is no engine to ask.
	Survival func(context.Context, *status.Snapshot, machinecalls.SurvivalRequest) (machinecalls.SurvivalReport, error)
}

// Routes are the calls about the cluster's whole state.
func (h Handlers) Routes() []handler.Route {
	return []handler.Route{
		handler.Raw(rpc.Of(api.SnapshotCall), h.snapshot),
		handler.Raw(rpc.Of(api.BackupCall), h.backup),
		handler.JSON(rpc.Of(api.SimulateCall), h.simulate),
		handler.JSON(machinecalls.SurvivalCall, h.survival),
		handler.JSON(volumecalls.LocalFindPathsCall, h.findLocal),
	}
}

func (h Handlers) header(view registry.View) snapshot.Header {
	return snapshot.Header{ID: h.Cluster, Taken: h.Now(), Revision: view.Revision(), Version: h.Version, AwayLimit: h.AwayLimit}
}

// snapshot sends the registry as it is now, as package snapshot writes it. A
// reader can tell from the file if it was cut short.
func (h Handlers) snapshot(r *handler.Request) error {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	withheld := r.Caller.Withheld(p.View)
	shown := func(yield func(registry.Record) bool) {
		for rec := range p.View.Range(registry.Everything()) {
			if !withheld[rec.Key] && !yield(rec) {
				return
			}
		}
	}
	if err := snapshot.Write(r.Content(), h.header(p.View), shown); err != nil {
		h.Log.Debug("snapshot not sent", "error", err)
	}
	return nil
}

// foreseeWait is how long the simulation of a scenario may take.
const foreseeWait = 30 * time.Second

// viewerUnitsMax is how many units a viewer may add or remove in one simulation. Operators
// may simulate as many as they may change.
const viewerUnitsMax = 10_000

func (h Handlers) simulate(r *handler.Request, scenario api.Scenario) (*api.Prospect, error) {
	if units := len(scenario.Add) + len(scenario.Remove); units > viewerUnitsMax && !r.Caller.Operates() {
		return nil, api.BadRequest("simulate: %d units at once; a viewer may give at most %d, an operator %d", units, viewerUnitsMax, api.ChangesMax)
	}
	if h.Foresee == nil {
		return nil, api.NoAnswer("simulate: this machine runs no engine")
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	within := h.Scope()
	if err := checkScenario(within, scenario); err != nil {
		return nil, err
	}
	var lost []api.DataProblem
	for i, m := range scenario.RemoveMachines {
		_, err := machines.PlanRemoval(p, string(m), scenario.Force, machines.Mark{}, scenario.RemoveMachines[:i]...)
		if err != nil {
			return nil, err
		}
		lost = append(lost, volumestatus.DataOf(p).LostWith(m)...)
	}
	f, err := simulation.Of(p).Foresee(scenario)
	if err != nil {
		return nil, err
	}
	text := 0 // a short request can name a long file for each unit
	for _, add := range f.Add {
		text += len(add.File)
	}
	if err := r.AwaitTurn(len(f.Add), text); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), foreseeWait)
	defer cancel()
	if within == nil && r.Caller.Operates() { // others must not learn which files a machine has
		f.Found = h.find(ctx, p, newSubjects(p.View, f.Add))
	}
	prospect, err := h.Foresee(ctx, f)
	if err != nil {
		return nil, err
	}
	prospect.Removed, prospect.Lost = scenario.RemoveMachines, lost
	if within != nil {
		within.Prospect(&prospect)
	}
	return &prospect, nil
}

func (h Handlers) survival(r *handler.Request, in machinecalls.SurvivalRequest) (*machinecalls.SurvivalReport, error) {
	if h.Survival == nil {
		return nil, api.Conflict("check the loss of machines: this machine runs no engine")
	}
	p, err := h.Fresh(r.Context())
	if err == nil {
		err = r.AwaitListTurn()
	}
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), foreseeWait)
	defer cancel()
	report, err := h.Survival(ctx, p, in)
	return &report, err
}

// backup sends a backup. A reader can tell from the data if it was cut short.
func (h Handlers) backup(r *handler.Request) error {
	keys, err := h.Keys.PEM()
	if err != nil {
		return err
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	records, err := rotation.ForBackup(p.View, h.Cluster, h.Keys.Authority)
	if err != nil {
		return err
	}
	r.Audit.Add("revision", p.View.Revision())
	if err := backup.Write(r.Content(), keys, h.header(p.View), records); err != nil {
		h.Log.Warn("backup not sent", "error", err)
	}
	return nil
}

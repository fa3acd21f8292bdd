package server

import (
	"context"
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/snapshot"
)

// snapshot sends the registry as it is now, as package saved writes it. A
// reader can tell from the file if it was cut short.
func (s *Server) snapshot(c *Control, w http.ResponseWriter, r *http.Request) error {
	view, err := c.freshView(r.Context())
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	h := snapshot.Header{ID: s.Cluster, Taken: s.Now(), Revision: view.Revision(), Version: s.Version, AwayLimit: c.AwayLimit}
	if err := snapshot.Write(w, h, view.Range(registry.Everything())); err != nil {
		s.Log.Debug("snapshot not sent", "error", err)
	}
	return nil
}

// viewerUnitsMax is how many units a viewer may add or remove in one simulation. Each takes about
// 6 KiB of the control machine's memory. Operators may simulate as many as they may change.
const viewerUnitsMax = 10_000

func (s *Server) simulate(c *Control, w http.ResponseWriter, r *http.Request) error {
	scenario, err := read[api.Scenario](r)
	if err != nil {
		return err
	}
	if units := len(scenario.Add) + len(scenario.Remove); units > viewerUnitsMax && !callerOf(r.Context()).Operates() {
		return api.BadRequest("simulate: %d units at once; a viewer may give at most %d, an operator %d", units, viewerUnitsMax, api.ChangesMax)
	}
	if c.Foresee == nil {
		return api.NoAnswer("simulate: this machine runs no engine to ask")
	}
	ctx, cancel := context.WithTimeout(r.Context(), foreseeWait)
	defer cancel()
	view, err := c.freshView(ctx)
	if err != nil {
		return err
	}
	p := c.picture(view, s.Now())
	var lost []api.DataProblem
	for i, m := range scenario.RemoveMachines {
		if _, err := PlanRemoval(p, string(m), scenario.Force, registry.Op{}, scenario.RemoveMachines[:i]...); err != nil {
			return err
		}
		lost = append(lost, p.LostWith(m)...)
	}
	f, err := p.Foresee(scenario)
	if err != nil {
		return err
	}
	prospect, err := c.Foresee(ctx, f)
	if err != nil {
		return err
	}
	prospect.Removed, prospect.Lost = scenario.RemoveMachines, lost
	return answer(w, prospect)
}

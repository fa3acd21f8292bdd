package oneoffs

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// leasesMax bounds the records that the clients of one set can make.
const leasesMax = 100

type handlers struct{ *control.Writer }

// Routes are the calls about the leases.
func Routes(w *control.Writer) []handler.Route {
	h := handlers{w}
	return []handler.Route{handler.Action(unitcalls.RenewOneOffCall, h.renew),
		handler.Action(unitcalls.EndOneOffCall, h.end)}
}

// find returns the record that a request is about. Its lease is 0 if it does not exist.
func (h handlers) find(r *handler.Request) (rec registry.Record, err error) {
	set := r.PathValue("set")
	if err := api.CheckSetName(set); err != nil {
		return rec, err
	}
	if !r.Caller.Sees(set) {
		return rec, api.Refused("application %s: refused to %s; name one of its own applications", set, r.Caller)
	}
	name, err := unit.ParseName(r.PathValue("unit"))
	if err != nil {
		return rec, api.BadRequest("%v", err)
	}
	rec, _, err = h.Read(r.Context(), unitcalls.OneOffKey(set, name))
	rec.Key = unitcalls.OneOffKey(set, name)
	return rec, err
}

func (h handlers) renew(r *handler.Request, _ api.None) error {
	rec, err := h.find(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), control.WriteWait)
	defer cancel()
	if rec.Lease != 0 {
		_, err = h.Store.KeepAlive(ctx, rec.Lease)
		return err
	}
	lease, err := h.Store.Grant(ctx, 0, unitcalls.OneOffTTL)
	if err != nil {
		return err
	}
	_, err = h.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		return nil, []registry.Op{{Key: rec.Key, Lease: lease}}, admit(p, r.PathValue("set"))
	})
	if err != nil {
		h.DropLease(ctx, lease)
	}
	return err
}

// admit says why a set can have no further lease.
func admit(p *status.Snapshot, set string) error {
	if len(slices.Collect(p.View.Range(registry.Prefix(unitcalls.OneOffKey(set, ""))))) >= leasesMax {
		return api.Conflict("the application %s has %d one-off containers, which is the limit; wait until one has ended", set, leasesMax)
	}
	return nil
}

func (h handlers) end(r *handler.Request, _ api.None) error {
	rec, err := h.find(r)
	if rec.Lease != 0 {
		r.Audit.Add("unit", r.PathValue("unit"))
		h.DropLease(r.Context(), rec.Lease)
	}
	return err
}

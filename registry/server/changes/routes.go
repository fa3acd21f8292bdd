package changes

import (
	"strconv"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/apply"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// Handlers answer the calls that change units.
type Handlers struct{ Applier apply.Applier }

// Routes are the calls that change units, or check such changes.
func (h Handlers) Routes() []handler.Route {
	return []handler.Route{
		handler.JSON(rpc.Of(api.ApplyCall), h.Apply),
		handler.JSON(rpc.Of(api.ApplySinceCall), withRevision(h.Apply)),
		handler.JSON(rpc.Of(api.DryRunApplyCall), h.dryRun),
		handler.JSON(rpc.Of(api.DryRunApplySinceCall), withRevision(h.dryRun)),
		handler.JSON(rpc.Of(api.VerifyConfinedCall), h.verifyConfined),
		handler.Stream(rpc.Of(api.VerifyCall), h.verify),
		handler.Stream(calls.LocalVerifyCall, h.localVerify),
	}
}

// withRevision makes the revision in a call's path the condition of its changes.
func withRevision[Out any](
	handle func(*handler.Request, api.Apply) (*Out, error),
) func(*handler.Request, api.Apply) (*Out, error) {
	return func(r *handler.Request, a api.Apply) (*Out, error) {
		since := r.PathValue("since")
		n, err := strconv.ParseUint(since, 10, 63)
		if err != nil || n == 0 {
			return nil, api.BadRequest("apply: %s is not a revision", since)
		}
		a.Since = registry.Revision(n)
		return handle(r, a)
	}
}

// Apply is Write with an entry in the audit log for each unit.
func (h Handlers) Apply(r *handler.Request, a api.Apply) (*api.Applied, error) {
	r.Audit.Because(a.Why)
	applied, err := h.Write(r, a)
	if err == nil {
		AuditUnits(r, a.Changes)
	}
	return applied, err
}

// Write changes units for the caller of a request. If it fails, the audit log gets the units that have
// changed anyway. If it succeeds, the audit log is left to the calling handler.
func (h Handlers) Write(r *handler.Request, a api.Apply) (*api.Applied, error) {
	applied, written, err := h.Applier.Write(r.Context(), r.Caller, r.Consent(), a)
	if err != nil {
		AuditUnits(r, written)
	}
	return applied, err
}

func (h Handlers) dryRun(r *handler.Request, a api.Apply) (*api.DryRun, error) {
	return h.Applier.DryRun(r.Context(), r.Caller, r.Consent(), a)
}

func (h Handlers) verifyConfined(r *handler.Request, in api.ConfinedRequest) (*api.Confined, error) {
	return h.Applier.VerifyConfined(r.Context(), r.Caller, in)
}

func (h Handlers) verify(r *handler.Request, in api.VerifyRequest) error {
	verify, err := h.Applier.PlanVerify(r.Context(), r.Caller, in)
	if err != nil {
		return err
	}
	out := r.Open()
	out.End(verify(out))
	return nil
}

func (h Handlers) localVerify(r *handler.Request, in api.VerifyRequest) error {
	if err := apply.ValidateLocalVerify(in); err != nil {
		return err
	}
	if h.Applier.Local == nil {
		return control.RunsNothing()
	}
	out := r.Open()
	out.End(h.Applier.Local.Verify(r.Context(), in, out))
	return nil
}

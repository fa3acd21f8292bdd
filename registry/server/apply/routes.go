package apply

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Applier changes units.
type Applier struct {
	*control.Env
	*control.Writer
	*control.Remote
	Names   Names
	Passed  *Passed
	Foresee Foresee // nil: there is no engine to ask

	IngressMachines IngressMachines
	ImageVolumes    ImageVolumes
	IsPublicImage   IsPublicImage
}

// Names knows by which names units are found.
type Names interface {
	// Claim refuses these services with these texts if two units would have the same name.
	// The names of the removed units are free.
	Claim(p *status.Snapshot, removed map[unit.Name]bool, services iter.Seq2[unit.Name, []byte]) error
}

// Routes are the calls that change units, or check such changes.
func (h Applier) Routes() []handler.Route {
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
func withRevision[Out any](handle func(*handler.Request, api.Apply) (*Out, error)) func(*handler.Request, api.Apply) (*Out, error) {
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
func (h Applier) Apply(r *handler.Request, a api.Apply) (*api.Applied, error) {
	r.Audit.Because(a.Why)
	applied, err := h.Write(r, a)
	if err == nil {
		AuditUnits(r, a.Changes)
	}
	return applied, err
}

// dryRun answers as Apply would, up to the first write.
func (h Applier) dryRun(r *handler.Request, a api.Apply) (*api.DryRun, error) {
	want, err := checkApply(a, api.ChangesMax)
	if err != nil {
		return nil, err
	}
	want.markDry(r.Caller)
	want.protections.named = api.SubjectsIn(r.Header)
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, &commitError{0, len(a.Changes), err}
	}
	if _, err := h.prepare(r.Context(), want, p, r.Caller); err != nil {
		return nil, err
	}
	return want.answerOfDryRun(), nil
}

// unitsAudited is how many units of one call get an entry each. The others share entries,
// because journald drops messages that come in large numbers.
const (
	unitsAudited = 100
	unitsShared  = 500
)

// AuditUnits writes an entry for each unit that was changed, with what was asked for, and with
// the names and values in more.
func AuditUnits(r *handler.Request, changes []api.Change, more ...any) {
	own := changes[:min(len(changes), unitsAudited)]
	for _, c := range own {
		about := []any{"unit", c.Name}
		if c.Target != "" {
			about = append(about, "target", c.Target)
		}
		if c.Restart {
			about = append(about, "restart", true)
		}
		if c.File != "" {
			about = append(about, "file", c.File)
		}
		if c.Version != 0 {
			about = append(about, "version", c.Version)
		}
		r.Audit.Add(append(about, more...)...)
	}
	for some := range slices.Chunk(changes[len(own):], unitsShared) {
		names := make([]string, len(some))
		for i, c := range some {
			names[i] = string(c.Name)
		}
		r.Audit.Add(append([]any{"units", strings.Join(names, " ")}, more...)...)
	}
}

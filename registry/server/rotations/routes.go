package rotations

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/rotation"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/ingress/certificates"
	"github.com/clusterd/clusterd/registry/status"
)

// Handlers answer the calls about rotations.
type Handlers struct {
	*control.Env
	*control.Writer
	Authority *pki.Authority // as this machine had it when its role began; may be nil
}

// Routes are the calls about rotations.
func (h Handlers) Routes() []handler.Route {
	return []handler.Route{
		handler.JSON(accesscalls.RotationStateCall, h.state),
		handler.JSON(accesscalls.BeginRotationCall, h.begin),
		handler.JSON(accesscalls.UndoRotationCall, h.undo),
		handler.Query(accesscalls.RotationProblemsCall, h.problems),
		handler.JSON(accesscalls.RotationReportCall, h.report),
	}
}

// fresh is the cluster as it is now, on a machine that has the keys.
func (h Handlers) fresh(ctx context.Context) (*status.Snapshot, error) {
	if err := rotation.RequireAuthority(h.Authority); err != nil {
		return nil, err
	}
	return h.Fresh(ctx)
}

func (h Handlers) state(r *handler.Request, _ api.None) (*accesscalls.RotationState, error) {
	p, err := h.fresh(r.Context())
	if err != nil {
		return nil, err
	}
	if current := rotation.Current(p.View); current != nil {
		progress := &accesscalls.RotationProgress{Rotation: accesscalls.RotationID(current.BegunUnixMs),
			Phase: rotation.PhaseWords(current)}
		if awaited := rotation.Awaits(p, current); len(awaited) > 0 {
			progress.Awaited = rotation.Describe(awaited)
		}
		return &accesscalls.RotationState{Progress: progress}, nil
	}
	undone := registry.Lookup[registry.UndoneRotation](p.View, registry.UndoneRotationKey)
	state := &accesscalls.RotationState{Undone: accesscalls.RotationID(undone.GetBegunUnixMs()),
		UndoneWhy: undone.GetWhy()}
	if last := registry.Lookup[registry.Rotated](p.View, registry.RotatedKey); last != nil {
		state.Rotated = time.UnixMilli(last.EndedUnixMs)
		state.Effects = rotation.Left(p)
		state.Effects.IngressRoot = certificates.IsRootExposed(p.View, h.Cluster, h.Authority)
	}
	return state, nil
}

func (h Handlers) problems(ctx context.Context, caller control.Caller) (*accesscalls.RotationProblems, error) {
	if caller.IsDeployer() {
		return &accesscalls.RotationProblems{Problems: []accesscalls.RotationProblem{}}, nil
	}
	p, err := h.Recent(ctx)
	if err != nil {
		return nil, err
	}
	all := rotation.Problems(p)
	if certificates.IsRootExposed(p.View, h.Cluster, h.Authority) {
		all = append(all, accesscalls.RotationProblem{Kind: accesscalls.KindRoot, About: "root of the ingress",
			What: "is exposed: its key follows from the cluster's old keys, and clients that trust it can be deceived",
			Next: "clusterctl ingress ca --replace; clients reject the sites from then on, until you give them the new root"})
	}
	return &accesscalls.RotationProblems{Problems: all}, nil
}

func (h Handlers) begin(r *handler.Request, asked accesscalls.RotationRequest) (*accesscalls.RotationBegun, error) {
	ctx := r.Context()
	who := r.Caller
	p, err := h.fresh(ctx)
	if err != nil {
		return nil, err
	}
	begun := &accesscalls.RotationBegun{Effects: rotation.Foresee(p), RenewsCaller: who.Cert != nil}
	if current := rotation.Current(p.View); current != nil {
		r.Audit.Skip = true
		return begun, h.join(r, p, current, begun, asked.DryRun)
	}
	var caller *registry.KeyReport
	if begun.RenewsCaller {
		caller = &registry.KeyReport{KeySha256: pki.KeyPin(who.Cert), Name: who.ID.Name}
		begun.Effects.People = slices.DeleteFunc(begun.Effects.People, func(name string) bool { return name == who.ID.Name })
	}
	if err := rotation.MayBegin(p); err != nil {
		return nil, err
	}
	if asked.DryRun {
		r.Audit.Skip = true
		return begun, nil
	}
	record := &registry.Rotation{
		BegunUnixMs: p.Now.UnixMilli(), Who: who.Author(), From: pki.Pin(h.Authority.Certificate), Source: string(h.Machine),
	}
	begun.Rotation = accesscalls.RotationID(record.BegunUnixMs)
	step := rotation.Begin(record, caller)
	for batch := range registry.Batches(rotation.PinKeys(p)) {
		if _, err := h.Commit(ctx, step.Preconditions, batch); err != nil {
			return nil, explainRace(err)
		}
	}
	_, err = h.Commit(ctx, step.Preconditions, step.Ops)
	return begun, explainRace(err)
}

// join lets a caller take part in the rotation that is under way. Only the certificate that has begun it
// gets a successor. A caller on the machine itself needs none, and ends the wait for that person.
func (h Handlers) join(
	r *handler.Request, p *status.Snapshot, current *registry.Rotation, begun *accesscalls.RotationBegun, isDry bool,
) error {
	begun.Rotation = accesscalls.RotationID(current.BegunUnixMs)
	begun.IsJoined = true
	if begun.RenewsCaller {
		_, err := rotation.ReportKeyOf(p.View, r.Caller.ID, r.Caller.Cert)
		begun.RenewsCaller = err == nil
		return nil
	}
	awaited := rotation.Awaits(p, current)
	if isDry || len(awaited) == 0 || !awaited[0].IsPerson {
		return nil
	}
	begun.Notes = append(begun.Notes, "the rotation no longer waits for "+awaited[0].Name+", who needs a new certificate")
	_, err := h.Commit(r.Context(), nil, []registry.Op{{Delete: registry.Single(registry.CallerReportKey)}})
	return err
}

func (h Handlers) undo(r *handler.Request, _ api.None) (*accesscalls.RotationBegun, error) {
	begun := &accesscalls.RotationBegun{IsJoined: true}
	_, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		current := rotation.Current(p.View)
		if current == nil {
			return nil, nil, api.Conflict("no rotation is under way, and one that has ended can't be undone")
		}
		_, notCaller := rotation.ReportKeyOf(p.View, r.Caller.ID, r.Caller.Cert)
		begun.Rotation = accesscalls.RotationID(current.BegunUnixMs)
		begun.RenewsCaller = notCaller == nil
		step, err := rotation.Undo(p, current, r.Caller.Author()+" called it off")
		if !begun.RenewsCaller { // the person who has begun it may be gone
			step.Ops = append(step.Ops, registry.Op{Delete: registry.Single(registry.CallerReportKey)})
		}
		return step.Preconditions, step.Ops, err
	})
	return begun, err
}

func (h Handlers) report(r *handler.Request, in accesscalls.RotationReport) (*accesscalls.RotationOrder, error) {
	for try := 1; ; try++ {
		order, err := h.noteReport(r, in)
		if !errors.Is(err, registry.ErrPrecondition) || !control.MayRetry(r.Context(), try) {
			return order, err
		}
	}
}

// noteReport records a report if it is news, and returns the order that follows from it.
func (h Handlers) noteReport(r *handler.Request, in accesscalls.RotationReport) (*accesscalls.RotationOrder, error) {
	p, err := h.fresh(r.Context())
	if err != nil {
		return nil, err
	}
	current := rotation.Current(p.View)
	if current == nil {
		return &accesscalls.RotationOrder{Active: pki.Pin(h.Authority.Certificate)}, nil
	}
	key, err := rotation.ReportKeyOf(p.View, r.Caller.ID, r.Caller.Cert)
	if err != nil {
		return nil, err
	}
	var m registry.MachineID
	if r.Caller.IsMachine() {
		m = registry.MachineID(r.Caller.ID.Name)
	}
	if step := rotation.Note(p.View, current, key, m, in); len(step.Ops) > 0 {
		if _, err := h.Commit(r.Context(), step.Preconditions, step.Ops); err != nil {
			return nil, err
		}
	}
	return new(rotation.OrderFor(p, current, m)), nil
}

func explainRace(err error) error {
	if errors.Is(err, registry.ErrPrecondition) {
		return api.Conflict("another rotation has begun, or a control machine has changed just now; run the command again")
	}
	return err
}

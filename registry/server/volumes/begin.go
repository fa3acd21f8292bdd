package volumes

import (
	"context"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/volumes/operations"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/operationstore"
	"github.com/clusterd/clusterd/registry/volume/volumemove"
	"github.com/clusterd/clusterd/unit/run"
)

const operationIDMax = 40

func checkOperationID(id string) error {
	if !strings.HasPrefix(id, registry.OperationIDPrefix) || !run.IsName(id) || len(id) > operationIDMax {
		return api.BadRequest("%q is not the ID of an operation; use %s and at most %d letters and digits", id, registry.OperationIDPrefix, operationIDMax-len(registry.OperationIDPrefix))
	}
	return nil
}

func (h handlers) begin(r *handler.Request, in volumecalls.OperationRequest) (*volumecalls.Operation, error) {
	return h.beginAs(r, r.PathValue("operation"), in)
}

// beginAs checks an operation and stores it under an ID. A repeated call, or the same move once more,
// gets the operation that has begun already.
func (h handlers) beginAs(
	r *handler.Request, id string, in volumecalls.OperationRequest,
) (*volumecalls.Operation, error) {
	if err := checkOperationID(id); err != nil {
		return nil, err
	}
	if err := checkImporter(r.Caller, in); err != nil {
		return nil, err
	}
	r.Audit.Because(in.Why)
	in.Volumes = slices.Compact(slices.Sorted(slices.Values(in.Volumes)))
	err := operationstore.Update(r.Context(), h.Writer, func(p *status.Snapshot) (operation.Step, error) {
		for _, other := range volumestatus.Operations(p.View) {
			if other.Id == id || isSameMove(p, other, in) {
				id = other.Id
				return operation.Step{}, nil
			}
		}
		o := &registry.Operation{Id: id, AcceptedBy: string(h.Machine), Who: r.Caller.Author(),
			Why: calls.ClipReason(r.Audit.Why), TimeoutMs: in.Timeout.Milliseconds()}
		return h.firstStep(r, p, o, in)
	})
	if err != nil {
		return nil, err
	}
	out, err := operations.Describe(r.Context(), h.Env, id)
	if err != nil {
		r.Audit.Add("operation", id)
		return nil, err
	}
	r.Audit.Add("operation", id, "volume", out.Parts[0].Volumes[0], "what", out.Title)
	return out, nil
}

func checkImporter(caller control.Caller, in volumecalls.OperationRequest) error {
	if in.Import != nil && !api.ImportVolumeCall.Allow.Has(caller.ID.Role) {
		return api.Refused("import: refused to %s; it needs the role admin", caller)
	}
	return nil
}

// firstStep drafts an operation in o, and returns the writes that begin it.
func (h handlers) firstStep(
	r *handler.Request, p *status.Snapshot, o *registry.Operation, in volumecalls.OperationRequest,
) (operation.Step, error) {
	if in.BackTo != 0 {
		o.Unprotected = string(r.Consent().Subjects)
	}
	if err := r.Consent().Waive(h.draft(r.Context(), p, o, in)); err != nil {
		return operation.Step{}, err
	}
	if err := checkSiblings(p, o, in); err != nil {
		return operation.Step{}, err
	}
	return operation.Begin(p, o)
}

func isSameMove(p *status.Snapshot, o *registry.Operation, in volumecalls.OperationRequest) bool {
	if in.Move == nil {
		return false
	}
	to, err := p.Find(in.Move.Machine)
	move := api.VolumeMove{Machine: string(to), Keep: in.Move.Keep}
	return err == nil && volumestatus.DescribeOperation(p, o).Fulfils(in.Volumes, move)
}

// draft fills in what a request asks for, unless it is refused.
func (h handlers) draft(
	ctx context.Context, p *status.Snapshot, o *registry.Operation, in volumecalls.OperationRequest,
) error {
	kinds := slices.DeleteFunc([]bool{in.Move != nil, in.Import != nil, in.Backup != nil, len(in.Restores) > 0}, func(is bool) bool { return !is })
	switch {
	case len(kinds) != 1:
		return api.BadRequest("an operation needs exactly one of move, import, backup and restores")
	case len(in.Restores) > 0:
		return h.draftRestore(ctx, p, o, in)
	case in.Backup != nil && len(in.Backups) > 0:
		return draftBackup(p, o, in)
	case len(in.Volumes) == 0, in.Volumes[0] == "", len(in.Volumes) > 1 && in.Import != nil:
		return api.BadRequest("name the volumes; an import takes one")
	}
	for _, name := range in.Volumes { // the other checks would blame the units that are being stopped
		if err := operation.CheckVolumeFree(p, name, ""); err != nil {
			return err
		}
	}
	switch {
	case in.Import != nil:
		return h.draftImport(ctx, p, o, in)
	case in.Backup != nil:
		return draftBackup(p, o, in)
	case status.Datasets(p.View)[in.Volumes[0]].Dataset != nil:
		return draftHandOver(p, o, in)
	}
	return h.draftMove(ctx, p, o, in)
}

// addPart adds volumes that stay on their machine, and the units that must stop for them.
func addPart(p *status.Snapshot, o *registry.Operation, volumes []api.Volume, source string, stop bool) error {
	units, err := volumemove.PlanUnits(p, volumes, volumes[0].Machine, stop)
	if err != nil {
		return err
	}
	part := &registry.OperationPart{Machine: string(volumes[0].Machine), Source: source, Term: status.Datasets(p.View)[volumes[0].Name].GetTerm().GetCount()}
	for _, v := range volumes {
		part.Volumes = append(part.Volumes, v.Name)
	}
	o.Parts, o.Stop, o.Users = append(o.Parts, part), operation.AddUnits(o.Stop, units.Plan.Stop...), operation.AddUnits(o.Users, units.Users()...)
	return nil
}

func (h handlers) draftImport(ctx context.Context, p *status.Snapshot, o *registry.Operation, in volumecalls.OperationRequest) error {
	in.Import.Stop = in.Stop
	plan, err := h.checkedImport(ctx, in.Volumes[0], *in.Import)
	if err != nil {
		return err
	}
	o.Kind, o.Replace, o.DropAttributes = operation.Import, in.Import.Replace, in.Import.DropAttributes
	return addPart(p, o, plan.Volumes, "", in.Stop)
}

func (h handlers) draftRestore(ctx context.Context, p *status.Snapshot, o *registry.Operation, in volumecalls.OperationRequest) error {
	o.Kind, o.Set, o.BackTo = operation.Restore, in.Set, in.BackTo
	for _, restore := range in.Restores {
		if len(restore.Volumes) == 0 || slices.ContainsFunc(o.Volumes(), func(name string) bool { return slices.Contains(restore.Volumes, name) }) {
			return api.BadRequest("each restore needs volumes that no other has")
		}
		volumes, err := replica.CheckRestore(ctx, h.Remote, p, restore.Volumes[0], restore)
		if err == nil {
			err = addPart(p, o, volumes, restore.Snapshot, in.Stop)
		}
		if err != nil {
			return err
		}
	}
	if o.Set == "" && o.BackTo == 0 {
		return nil
	}
	return h.rollbacks.Check(ctx, o) // it comes last, since the caller may waive its error
}

func draftHandOver(p *status.Snapshot, o *registry.Operation, in volumecalls.OperationRequest) error {
	to, err := p.Find(in.Move.Machine)
	if err != nil {
		return err
	}
	o.Kind, o.To = operation.HandOver, string(to)
	for _, name := range in.Volumes {
		d, err := replica.Find(p, name)
		if err == nil {
			err = replica.CheckHandOver(p, d, name, to)
		}
		if err != nil {
			return err
		}
		if !slices.Contains(o.Volumes(), name) {
			o.Parts, o.Users = append(o.Parts, &registry.OperationPart{Volumes: d.Volumes, Machine: d.Primary}), operation.AddUnits(o.Users, d.UnitNames()...)
		}
	}
	return nil
}

// draftMove leaves the checks that read all files to the phase prepare.
func (h handlers) draftMove(
	ctx context.Context, p *status.Snapshot, o *registry.Operation, in volumecalls.OperationRequest,
) error {
	to, err := p.Find(in.Move.Machine)
	if err != nil {
		return err
	}
	o.Kind, o.To, o.Keep, o.DropAttributes = operation.Move, string(to), in.Move.Keep, in.Move.DropAttributes
	var arrived []*registry.OperationPart
	for _, name := range in.Volumes {
		if all := volumestatus.VolumesOf(p).List(name); len(all) == 1 && all[0].Machine == to {
			arrived = append(arrived, &registry.OperationPart{Volumes: []string{name}, Machine: o.To, Done: true})
		}
	}
	t, err := h.newTransfer(ctx, in.Volumes, *in.Move)
	if err != nil {
		return err
	}
	units, err := volumemove.PlanUnits(t.p, t.volumes, to, in.Stop)
	if err == nil {
		err = h.checkPlacement(ctx, units, to)
	}
	if err != nil {
		return err
	}
	for _, v := range t.volumes {
		o.Parts = append(o.Parts, &registry.OperationPart{Volumes: []string{v.Name}, Machine: string(v.Machine)})
	}
	o.Parts = append(o.Parts, arrived...)
	o.Notes = units.Plan.Notes
	o.Stop = operation.AddUnits(nil, units.Plan.Stop...)
	o.Users = operation.AddUnits(nil, units.Users()...)
	o.Fresh = operation.AddUnits(nil, units.Plan.Move...)
	o.Follow = operation.AddUnits(nil, units.InService()...)
	return nil
}

package operation

import (
	"cmp"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// askHandOver asks for all datasets at once: a unit that has several runs only when all have moved.
// The engine then stops and starts the units, as in a drain.
func (k *planner) askHandOver() {
	for _, part := range k.Parts {
		k.askPrimary(part, k.To)
	}
}

func (k *planner) askPrimary(part *registry.OperationPart, m string) {
	if d := k.dataset(part); d.Dataset != nil {
		d.MoveTo, d.Declined = m, ""
		k.putDataset(d)
	}
}

func (k *planner) callOffHandOver() {
	for _, part := range k.Parts {
		if d := k.dataset(part); k.Kind == HandOver && d.GetMoveTo() == k.To && d.Primary != k.To {
			k.askPrimary(part, d.Primary)
		}
	}
}

// handOver follows the engine's work.
func (k *planner) handOver() {
	if k.Phase == Undo {
		k.handBack()
		return
	}
	k.Waits = ""
	arrived, stopping := true, false
	for _, part := range k.Parts {
		d := k.dataset(part)
		if part.Done = part.Done || d.GetPrimary() == k.To; part.Done {
			continue
		}
		if d.GetMoveTo() != k.To {
			k.fail(api.ExitUnplaced, "%s stays on %s: %s", part.Volumes[0], k.called(k.primary(part)), cmp.Or(d.GetDeclined(), "the move was called off"))
			return
		}
		if problem := cmp.Or(k.p.ReplicaReport(d, k.To).GetProblem(), k.p.ReplicaReport(d, d.Primary).GetStandbyProblems()[k.To]); problem != "" {
			k.Waits = k.called(k.To) + ": " + problem
		}
		arrived, stopping = false, stopping || d.Phase == registry.DatasetPhase_DATASET_HANDING_OVER
	}
	switch {
	case arrived:
		k.enter(Ended)
	case stopping && k.Phase == Prepare:
		k.enter(Stop)
	case k.Phase == Stop && k.exceeds(k.elapsed.InPhase):
		k.fail(api.ExitTimeout, "the hand-over to %s has not ended in time", k.called(k.To))
	}
}

// handBack calls the move off, and brings back the datasets that have moved already.
func (k *planner) handBack() {
	if k.callOffHandOver(); len(k.step.Ops) > 0 {
		return
	}
	settled := true
	for _, part := range k.Parts {
		switch d := k.dataset(part); {
		case d.GetMoveTo() != "" && k.reachable(d.Primary):
			settled = false
		case d.GetPrimary() != k.To || part.Machine == k.To:
		case !part.Undone:
			part.Undone, settled = true, false
			k.askPrimary(part, part.Machine)
		default:
			k.note("volume " + part.Volumes[0] + " had moved already, and stays on " + k.called(k.To))
		}
	}
	if settled {
		k.enter(Ended)
	}
}

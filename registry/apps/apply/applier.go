package apply

import (
	"context"
	"iter"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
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

// DryRun answers as Write would, up to the first write.
func (h Applier) DryRun(
	ctx context.Context, caller control.Caller, consent unprotect.Consent, a api.Apply,
) (*api.DryRun, error) {
	want, err := checkApply(a, api.ChangesMax)
	if err != nil {
		return nil, err
	}
	want.markDry(caller)
	want.protections.named = consent.Subjects
	p, err := h.Fresh(ctx)
	if err != nil {
		return nil, &commitError{0, len(a.Changes), err}
	}
	if _, err := h.prepare(ctx, want, p, caller); err != nil {
		return nil, err
	}
	return want.answerOfDryRun(), nil
}

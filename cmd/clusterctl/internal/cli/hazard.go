package cli

import (
	"cmp"
	"context"
	"slices"

	"github.com/clusterd/clusterd/cmd/prompt"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/strict"
)

// Hazard is a likely mistake that only the local files show, so the cluster can't find it. Its fix also
// lets the user say that it is meant, so --unprotect does not pass it.
type Hazard struct {
	What, Fix string
	Question  string // that follows the command's warning
}

// CheckHazard refuses a hazard in a strict cluster, also in a dry run. Otherwise it asks on a terminal,
// once, and lets a script go on. The caller has warned of it, and puts its verb before the error.
func (p *Program) CheckHazard(ctx context.Context, client *api.Client, h Hazard) error {
	isStrict, err := strict.Is(ctx, client)
	switch {
	case err != nil:
		return err
	case isStrict:
		return api.Refused("%s; the cluster is strict, so nothing was changed; %s", h.What, h.Fix)
	case !p.mayAsk() || slices.Contains(p.consent.agreed, h.What):
		return nil
	}
	if isAgreed, err := prompt.Confirm(ctx, p.Stderr, h.Question); !isAgreed {
		return cmp.Or(err, Failure(api.ExitFailed, "nothing is changed"))
	}
	p.consent.agreed = append(p.consent.agreed, h.What)
	return nil
}

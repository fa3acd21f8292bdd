package workflow

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// readSet asks for the application's releases. It comes before the units are read, so that a release which
// begins in between is not taken for one that has ended.
func (a *attempt) readSet(ctx context.Context, name string) error {
	if a.options.JobTimeout <= 0 {
		return cli.UsageError("apply: --job-timeout %v leaves a job no time; give a time such as 2h", a.options.JobTimeout)
	}
	if name == "" {
		return nil
	}
	set, err := api.SetCall.At(name).Do(ctx, a.client, api.None{})
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	a.set = &set
	return nil
}

// hasWork says that the plan changes something, or may do so after a release under way.
func (a *attempt) hasWork() bool {
	if len(a.request.Changes) > 0 {
		return true
	}
	return a.set != nil && (a.set.Latest().UnderWay() || a.options.Interrupt && a.plan.AwaitsRun())
}

// noteRelease says what is unusual about the way in which the plan would be carried out.
func (a *attempt) noteRelease() {
	switch {
	case a.set == nil || !a.set.Latest().UnderWay():
	case a.options.Interrupt:
		a.p.Note("clusterctl: note: this interrupts %s", await.Ahead(*a.set, 0))
	default:
		a.p.Note("clusterctl: note: this plan waits for %s; it is checked again then, or joins a release with the same files", await.Ahead(*a.set, 0))
	}
}

// pin makes the state from which the plan was made a condition of its request.
func (a *attempt) pin() {
	if a.set != nil {
		a.basis = a.plan.Basis(a.set.Latest().ID)
	} else {
		a.request.Since = a.plan.Revision()
	}
}

func (a *attempt) releaseRequest() api.ReleaseRequest {
	return api.ReleaseRequest{
		Units:             a.releaseUnits(),
		Files:             a.request.Files,
		Why:               a.options.Why,
		AllowUnknown:      a.options.AllowUnknown,
		AllowStatusChange: a.options.AllowStatusChange,
		JobTimeout:        a.options.JobTimeout,
		NeedsSnapshot:     !a.options.AllowNoSnapshot,
		Interrupt:         a.options.Interrupt,
		LeftOut:           a.env.LeftOut,
		Images:            a.env.Images,
		Basis:             a.basis,
		AssumeSecrets:     a.request.AssumeSecrets,
		Shown:             a.shown(),
		Origin:            a.origin,
		DroppedGuards:     a.droppedGuards(),
	}
}

// shown returns the limits for a second plan, which the cluster makes if the release has to wait.
func (a *attempt) shown() *api.ShownPlan {
	shown := &api.ShownPlan{KeepsOthers: a.options.Selection != nil}
	for _, s := range a.plan {
		if s.Action == deploy.Remove {
			shown.Removes = append(shown.Removes, s.Name)
		}
	}
	if a.checked != nil {
		shown.Data = a.checked.Data
		shown.Routes = a.checked.Routes
	}
	return shown
}

// joins reports whether the release that is under way is the plan's own, so that there is nothing
// to confirm. The request is then refused if it would do anything else.
func (a *attempt) joins(ctx context.Context) bool {
	if a.set == nil || !a.set.Latest().UnderWay() {
		return false
	}
	result, err := api.DryRunReleaseCall.At(a.set.Name).Do(ctx, a.client, a.releaseRequest())
	if err == nil && result.Joins {
		a.basis = a.set.Latest().ID
	}
	return err == nil && result.Joins
}

// check has the cluster make its checks of the plan, and returns its notes.
func (a *attempt) check(ctx context.Context) (api.DryRun, error) {
	if a.checked != nil {
		return *a.checked, nil
	}
	request := a.releaseRequest()
	if a.set == nil || len(request.Split()) > 0 { // a dry run stores no files
		return update.DryRun(ctx, a.client, "apply", a.request)
	}
	result, err := api.DryRunReleaseCall.At(a.set.Name).Do(ctx, a.client, request)
	if err != nil {
		return result, fmt.Errorf("apply: %w", update.ExplainVersionSkew(ctx, a.client, err))
	}
	return result, nil
}

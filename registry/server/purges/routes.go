package purges

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/purger"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/releases"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
)

type handlers struct{ purger purger.Purger }

// Routes are the calls about purges and lifetimes.
func Routes(service purger.Purger) []handler.Route {
	h := handlers{service}
	return []handler.Route{
		handler.JSON(appcalls.PurgeCall, releases.InSet(h.begin)),
		handler.JSON(appcalls.DryRunPurgeCall, releases.InSet(h.dryRun)),
		handler.Action(appcalls.LifetimeCall, inSet(h.changeLifetime)),
		handler.Action(appcalls.DryRunLifetimeCall, inSet(h.dryRunLifetime)),
		handler.Action(appcalls.DeclareCall, inSet(h.declare)),
	}
}

// inSet is [releases.InSet] for a call without an answer.
func inSet[In any](handle func(*handler.Request, string, In) error) func(*handler.Request, In) error {
	withAnswer := releases.InSet(func(r *handler.Request, set string, in In) (*api.None, error) {
		return nil, handle(r, set, in)
	})
	return func(r *handler.Request, in In) error {
		_, err := withAnswer(r, in)
		return err
	}
}

func (h handlers) dryRun(r *handler.Request, set string, _ api.None) (*appcalls.PurgePlan, error) {
	if err := r.AwaitListTurn(); err != nil {
		return nil, err
	}
	return h.purger.DryRun(r.Context(), r.Caller, set)
}

func (h handlers) begin(r *handler.Request, set string, _ api.None) (*appcalls.PurgePlan, error) {
	in := purger.Request{Set: set, Shown: r.URL.Query().Get("shown")}
	in.AllowNoBackup = replica.WaivesLastBackup(r) && !r.Caller.IsDeployer() // whose purges keep such volumes
	plan, hasBegun, err := h.purger.Begin(r.Context(), r.Caller, r.Consent(), in)
	if err != nil {
		return nil, err
	}
	r.Audit.Skip = !hasBegun
	r.Audit.Add("set", set, "deletes", summary(plan.Deletes))
	if in.AllowNoBackup {
		r.Audit.Add(volumecalls.AllowNoBackup, true)
	}
	return plan, nil
}

// summary counts items by their kinds.
func summary(items []appcalls.PurgeItem) string {
	var text bytes.Buffer
	for len(items) > 0 {
		kind := items[0].Kind
		rest := slices.DeleteFunc(slices.Clone(items), func(item appcalls.PurgeItem) bool { return item.Kind == kind })
		fmt.Fprintf(&text, ", %s: %d", kind, len(items)-len(rest))
		items = rest
	}
	return string(bytes.TrimPrefix(text.Bytes(), []byte(", ")))
}

func (h handlers) dryRunLifetime(r *handler.Request, set string, in appcalls.LifetimeChange) error {
	return h.purger.DryRunLifetime(r.Context(), r.Caller, set, in)
}

func (h handlers) changeLifetime(r *handler.Request, set string, in appcalls.LifetimeChange) error {
	hasChanged, err := h.purger.ChangeLifetime(r.Context(), r.Caller, set, in)
	r.Audit.Skip = !hasChanged
	switch {
	case in.Remove:
		r.Audit.Add("set", set, "lifetime", "none")
	case in.Length == 0:
		r.Audit.Add("set", set, "lifetime", "renewed")
	default:
		r.Audit.Add("set", set, "lifetime", in.Length.String())
	}
	return err
}

func (h handlers) declare(r *handler.Request, set string, in appcalls.Declaration) error {
	hasChanged, err := h.purger.Declare(r.Context(), r.Caller, set, in)
	r.Audit.Skip = !hasChanged
	r.Audit.Add("set", set)
	return err
}

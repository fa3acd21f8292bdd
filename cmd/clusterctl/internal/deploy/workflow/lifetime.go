package workflow

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// lifetimePlan is what an apply does to its application's lifetime.
type lifetimePlan struct {
	asked    appcalls.LifetimeChange // by --lifetime
	change   appcalls.LifetimeChange
	action   string // for the report; empty: nothing is sent
	line     string // of the plan
	differs  bool   // it is more than a renewal
	external appcalls.Declaration
}

// decide fills in the plan. isCopy says that the files are applied as a separate copy.
func (l *lifetimePlan) decide(set api.Set, isCopy bool, now time.Time) {
	has := set.Lifetime
	length := l.asked.Length
	l.change = l.asked
	switch {
	case length != 0:
		l.action = "set"
		l.differs = has == nil || has.Suspended || has.Length != length
	case has == nil:
		return
	case l.asked.Remove || !isCopy || set.Revision == 0: // a destroyed one leaves no lifetime
		l.change.Remove = true
		l.action = "remove"
		l.differs = true
		l.line = "none any more: " + set.Name + " stays until it is destroyed"
		return
	case has.Suspended:
		l.line = "stays suspended since the cluster's restore; to let it count again, add --lifetime"
		return
	default:
		l.action = "renew"
		length = has.Length
	}
	l.line = fmt.Sprintf("%s: without another apply, %s is purged with its data after %s",
		output.Lifetime(length), set.Name, output.LocalTime(now.Add(length), time.DateTime))
}

func (l lifetimePlan) print(out io.Writer) {
	if l.line != "" {
		fmt.Fprintf(out, "%-9s %s\n", "lifetime", l.line)
	}
	if l.action == "" || l.change.Remove {
		return
	}
	for _, name := range l.external.ExternalVolumes {
		fmt.Fprintf(out, "%-9s volume %s: %s\n", "keep", name, appcalls.WhyExternal)
	}
	for _, name := range l.external.ExternalSecrets {
		fmt.Fprintf(out, "%-9s secret %s: %s\n", "keep", name, appcalls.WhyExternal)
	}
}

// planLifetime also stops an apply of an application that is being purged, before it stores anything for
// that application.
func (a *attempt) planLifetime(ctx context.Context) error {
	if a.set == nil {
		return nil
	}
	a.lifetime.decide(*a.set, a.env.As != "" || a.options.Selection != nil, time.Now())
	a.lifetime.external = a.externalData()
	a.lifetime.change.ExternalVolumes = a.lifetime.external.ExternalVolumes
	if a.lifetime.action == "" && a.set.Purge == nil {
		return nil
	}
	err := rpc.Send(ctx, a.client, rpc.At(appcalls.DryRunLifetimeCall, a.set.Name), a.lifetime.change)
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	return nil
}

// sendLifetime comes before all other changes, so that an interrupted apply leaves nothing without an end.
func (a *attempt) sendLifetime(ctx context.Context) error {
	if a.lifetime.action == "" {
		return nil
	}
	ctx = api.WithReason(ctx, a.options.Why)
	if err := rpc.Send(ctx, a.client, rpc.At(appcalls.LifetimeCall, a.set.Name), a.lifetime.change); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	return nil
}

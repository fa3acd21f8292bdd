package unitcmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// lifetimePlan is what an apply does to its set's lifetime.
type lifetimePlan struct {
	asked    appcalls.LifetimeChange // by --lifetime
	change   appcalls.LifetimeChange
	action   string // for the report; empty: nothing is sent
	line     string // of the plan
	differs  bool   // it is more than a renewal
	external appcalls.Declaration
}

// parseLifetime reads --lifetime. as is the value of --as.
func parseLifetime(cmd *cobra.Command, text, as string) (asked appcalls.LifetimeChange, _ error) {
	if !cmd.Flags().Changed("lifetime") {
		return asked, nil
	}
	if as == "" {
		return asked, cli.UsageError("apply: --lifetime is only for a separate copy; add --as NAME")
	}
	if text == "none" {
		return appcalls.LifetimeChange{Remove: true}, nil
	}
	length, isSpan := unit.ParseSpan(text, 0) // a number without a unit is refused
	if !isSpan || length < appcalls.LifetimeMin || length > appcalls.LifetimeMax {
		return asked, cli.UsageError("apply: --lifetime %q is not a time from 1s to %dd; write for example 72h or 7d, or none",
			text, appcalls.LifetimeDaysMax)
	}
	return appcalls.LifetimeChange{Length: length}, nil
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
	case l.asked.Remove || !isCopy || set.Revision == 0: // a new set does not inherit the lifetime of a destroyed one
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

// planLifetime also stops an apply of a set that is being purged, before it stores anything for that set.
func (a *application) planLifetime(ctx context.Context) error {
	if a.set == nil {
		return nil
	}
	a.lifetime.decide(*a.set, a.env.As != "" || a.selection != nil, time.Now())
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
func (a *application) sendLifetime(ctx context.Context) error {
	if a.lifetime.action == "" {
		return nil
	}
	ctx = api.WithReason(ctx, a.request.Why)
	if err := rpc.Send(ctx, a.client, rpc.At(appcalls.LifetimeCall, a.set.Name), a.lifetime.change); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	return nil
}

package whatif

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// AskLoss asks what would follow if machines were lost together.
func AskLoss(ctx context.Context, client *api.Client, lost []registry.MachineID) (machinecalls.Loss, error) {
	report, err := rpc.Do(ctx, client, machinecalls.SurvivalCall, machinecalls.SurvivalRequest{Lose: lost, Full: true})
	if err != nil {
		return machinecalls.Loss{}, err
	}
	if len(report.Losses) != 1 {
		return machinecalls.Loss{}, fmt.Errorf("the control machine has judged %d losses instead of one", len(report.Losses))
	}
	return report.Losses[0], nil
}

// PrintStops prints what a loss would stop, and whether the cluster would survive it.
func PrintStops(w io.Writer, l machinecalls.Loss) {
	line := func(text string) { fmt.Fprintln(w, strings.Map(phrase.Printable, text)) }
	for _, s := range l.Stops {
		line(fmt.Sprintf("Unit %s would stop on %s: %s", s.Unit, s.Hostname, s.Why))
	}
	if len(l.Reasons) == 0 {
		line("The cluster would survive the loss of " + l.Names())
		return
	}
	line("The cluster would not survive the loss of " + l.Names() + ":")
	for _, r := range l.Reasons {
		line("  " + r.Text)
	}
	if l.Recovery != "" {
		line("Nothing could be moved or changed until the quorum is back, or you " + l.Recovery)
	}
}

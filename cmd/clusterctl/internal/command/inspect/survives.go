package inspect

import (
	"context"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// survivalWait keeps a busy engine from holding up the rest of the status.
const survivalWait = 3 * time.Second

// survives is what status says about the loss of machines.
type survives struct {
	AnyOneMachine bool   `json:"anyOneMachine"`
	Text          string `json:"text"`
	machinecalls.SurvivalReport
}

// askSurvives never fails: its text says why there is no answer.
func askSurvives(ctx context.Context, client *api.Client, machines api.Machines, full bool) survives {
	if machines.Stale > 0 {
		return survives{Text: "not known without the cluster store"}
	}
	if !full {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, survivalWait)
		defer cancel()
	}
	report, err := rpc.Do(ctx, client, machinecalls.SurvivalCall, machinecalls.SurvivalRequest{Full: full})
	if err != nil {
		return survives{Text: "not known: " + strings.Map(phrase.Printable, err.Error())}
	}
	return survives{report.AnyOne(), report.Line(), report}
}

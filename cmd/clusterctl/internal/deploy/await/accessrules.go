package await

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Guards follows a change that has tightened a rule. It waits until the ingress machines have the present
// guards. If some don't, the command exits with [api.ExitUnconfirmed], unless it fails otherwise.
// Given secrets, it does so only if a route uses one. Nil flags wait, too.
func (w *Flags) Guards(ctx context.Context, p *cli.Program, client *api.Client, secrets ...string) {
	if w != nil && w.NoBlock {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, 3*ingress.ConfirmMax)
	defer cancel()
	answer, err := rpc.Do(bounded, client, rpc.With(ingress.ConfirmCall, "secret", secrets...), api.None{})
	var doubt string
	switch {
	case len(answer.Missing) > 0:
		doubt = "the routes are not confirmed by " + phrase.SomeOf(answer.Missing) + ", where they may be as open as before, or answer without waiting for a standby; see clusterctl ingress show"
	case err == nil, ctx.Err() != nil:
		return
	default:
		doubt = fmt.Sprintf("it is not known whether all access rules of routes are in force: %v", err)
	}
	p.Warn(doubt)
	p.LateFailure = cli.ExitStatus(api.ExitUnconfirmed)
}

// Passwords is [Flags.Guards] for the secrets whose new values lack a line.
func (w *Flags) Passwords(ctx context.Context, p *cli.Program, client *api.Client, results []api.SecretResult) {
	var names []string
	for _, s := range results {
		if s.Tightens {
			names = append(names, s.Name)
		}
	}
	if len(names) > 0 {
		w.Guards(ctx, p, client, names...)
	}
}

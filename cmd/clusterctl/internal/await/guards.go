package await

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/strict"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// MayHaveGuard is false for a unit's text that certainly guards no route, and adds nothing that
// the answers of confirm=replicated wait for.
func MayHaveGuard(text []byte) bool {
	has := func(word string) bool { return bytes.Contains(text, []byte(word)) }
	if has("Copies") {
		return true
	}
	return has("Route") && slices.ContainsFunc([]string{"allow=", "password=", "auth=", "confirm="}, has)
}

// BeforeGuards comes before a change that [Flags.Guards] follows. It notes whether the cluster is strict,
// since a cluster that fails after the change can't say so. Its only error is that of no answer.
func (w *Flags) BeforeGuards(ctx context.Context, p *cli.Program, client *api.Client) error {
	if w != nil && w.NoBlock {
		return nil
	}
	isStrict, err := strict.Is(ctx, client)
	if api.ExitCode(err) == api.ExitNoAnswer {
		return err
	}
	p.WasStrict = isStrict
	return nil
}

// Guards waits until the ingress machines have the present guards, and warns of those that don't.
// In a strict cluster, the command then exits with [api.ExitUnconfirmed], unless it fails otherwise.
// Given secrets, it does so only if a route uses one. Nil flags wait, too.
func (w *Flags) Guards(ctx context.Context, p *cli.Program, client *api.Client, secrets ...string) {
	if w != nil && w.NoBlock {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, 3*ingress.ConfirmMax)
	defer cancel()
	answer, err := ingress.ConfirmCall.With("secret", secrets...).Do(bounded, client, api.None{})
	var doubt string
	switch {
	case len(answer.Missing) > 0:
		doubt = "the routes are not confirmed by " + phrase.SomeOf(answer.Missing) + ", where they may be as open as before, or answer without waiting for a standby; see clusterctl ingress show"
	case err == nil, ctx.Err() != nil:
		return
	default:
		doubt = fmt.Sprintf("it is not known whether all guards of routes are in force: %v", err)
	}
	p.Warn(doubt)
	isStrict := p.WasStrict
	if !isStrict {
		isStrict, _ = strict.Is(ctx, client) // it may have become so meanwhile
	}
	if isStrict {
		p.LateFailure = cli.ExitStatus(api.ExitUnconfirmed)
	}
}

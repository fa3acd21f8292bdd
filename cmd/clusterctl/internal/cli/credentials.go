package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// TryRepositories has machines try the stored secrets of backup repositories, and warns of failures.
func (p *Program) TryRepositories(ctx context.Context, client *api.Client, secrets []string) (allWork bool) {
	found := make([][]string, len(secrets))
	var trying sync.WaitGroup
	for i, name := range secrets {
		trying.Go(func() { found[i] = tryCredential(ctx, client, backupcalls.TryRepositoryCall, "the secret", name) })
	}
	trying.Wait()
	warnings := slices.Concat(found...)
	p.WarnEach(warnings)
	return len(warnings) == 0
}

// TryLogin has a machine try the stored login for an image registry, and warns of a failure.
func (p *Program) TryLogin(ctx context.Context, client *api.Client, host string) {
	p.WarnEach(tryCredential(ctx, client, backupcalls.TryLoginCall, "the login for", host))
}

func tryCredential(
	ctx context.Context, client *api.Client, call rpc.Call[backupcalls.CredentialName, backupcalls.CredentialFindings],
	kind, name string,
) (warnings []string) {
	found, err := rpc.Do(ctx, client, call, backupcalls.CredentialName{Name: name})
	if err != nil {
		found.Warnings = []string{"could not be tried: " + err.Error()}
	}
	for _, w := range found.Warnings {
		warnings = append(warnings, fmt.Sprintf("%s %s is stored, but %s", kind, name, strings.Map(phrase.Printable, w)))
	}
	return warnings
}

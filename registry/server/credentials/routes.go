package credentials

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
)

// primariesMax limits the requests with a wrong key, for which a provider may block an account.
const primariesMax = 3

// Logins tries a login, USER:PASSWORD, from this machine.
type Logins interface {
	TryLogin(ctx context.Context, host, login string) error
}

// Handlers try credentials.
type Handlers struct {
	*control.Env
	Remote     *control.Remote
	Authority  *pki.Authority // opens the secrets
	Replicator *api.Client    // this machine's service for volumes; nil: it has none
	Logins     Logins         // nil: this machine runs no units
}

// Routes binds the calls.
func (h Handlers) Routes() []handler.Route {
	return []handler.Route{
		handler.JSON(backupcalls.TryRepositoryCall, h.tryRepository),
		handler.JSON(backupcalls.LocalTryRepositoryCall, h.tryRepositoryHere),
		handler.JSON(backupcalls.TryLoginCall, h.tryLogin),
	}
}

func (h Handlers) tryRepositoryHere(
	r *handler.Request, in backupcalls.Repository,
) (*backupcalls.CredentialResult, error) {
	if h.Replicator == nil {
		return nil, control.RunsNothing()
	}
	result, err := rpc.Do(r.Context(), h.Replicator, backupcalls.LocalTryRepositoryCall, in)
	return &result, err
}

func (h Handlers) tryRepository(
	r *handler.Request, in backupcalls.CredentialName,
) (*backupcalls.CredentialFindings, error) {
	if strings.HasPrefix(in.Name, registry.LoginSecretPrefix) { // only admins may use those
		return nil, api.BadRequest("the secret %s is a login for images; name one that describes a repository", in.Name)
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	value, err := secrets.Current(p, h.Authority, in.Name)
	if err != nil {
		return nil, err
	}
	return tryOn(r.Context(), p, h.writers(p, in.Name), func(m registry.MachineID) attempt {
		client, err := h.Remote.Peer(p, m)
		return func(ctx context.Context) (backupcalls.CredentialResult, error) {
			if err != nil {
				return backupcalls.CredentialResult{}, err
			}
			return rpc.Do(ctx, client, backupcalls.LocalTryRepositoryCall, backupcalls.Repository{Secret: value})
		}
	}), nil
}

// writers returns some machines that make backups with a secret, or else this one.
func (h Handlers) writers(p *status.Snapshot, secret string) (machines []registry.MachineID) {
	for volume, d := range status.Datasets(p.View) {
		primary := registry.MachineID(d.Primary)
		if d.Backup.For(volume).GetSecret() == secret && p.Machine(primary).Reachable() {
			machines = append(machines, primary)
		}
	}
	slices.Sort(machines)
	machines = slices.Compact(machines)
	machines = machines[:min(len(machines), primariesMax)]
	mayWrite := len(machines) == 0 || secrets.IsForClusterBackup(p.View, secret)
	if mayWrite && !slices.Contains(machines, h.Machine) {
		machines = append(machines, h.Machine)
	}
	return machines
}

// tryLogin asks no other machine, since that gets a login only when it needs an image.
func (h Handlers) tryLogin(r *handler.Request, in backupcalls.CredentialName) (*backupcalls.CredentialFindings, error) {
	if h.Logins == nil {
		return nil, control.RunsNothing()
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	login, err := secrets.Login(p, h.Authority, in.Name)
	if err != nil {
		return nil, err
	}
	if login == "" {
		return nil, api.NotFound("the cluster has no login for %s; store one: clusterctl image login %[1]s", in.Name)
	}
	try := func(ctx context.Context) (backupcalls.CredentialResult, error) {
		return backupcalls.CredentialResultOf(h.Logins.TryLogin(ctx, in.Name, login)), context.Cause(ctx)
	}
	return tryOn(r.Context(), p, []registry.MachineID{h.Machine}, func(registry.MachineID) attempt { return try }), nil
}

// attempt tries a credential on one machine. An error says that it could not do so.
type attempt func(context.Context) (backupcalls.CredentialResult, error)

// tryOn makes the machines' attempts side by side, and names each cause once. Only prepare may use
// the snapshot, which is not safe for concurrent use.
func tryOn(
	ctx context.Context, p *status.Snapshot, machines []registry.MachineID, prepare func(registry.MachineID) attempt,
) *backupcalls.CredentialFindings {
	silence := fmt.Errorf("no result in %v", backupcalls.MachineWait)
	ctx, cancel := context.WithTimeoutCause(ctx, backupcalls.MachineWait, silence)
	defer cancel()
	results := make([]backupcalls.CredentialResult, len(machines))
	errs := make([]error, len(machines))
	var trying sync.WaitGroup
	for i, m := range machines {
		try := prepare(m)
		trying.Go(func() { results[i], errs[i] = try(ctx) })
	}
	trying.Wait()
	var warnings []string
	for i, m := range machines {
		switch {
		case errs[i] != nil:
			warnings = append(warnings, fmt.Sprintf("could not be tried on machine %s: %v", p.Called(m), errs[i]))
		case results[i].NoBucket && !slices.Contains(results[:i], results[i]):
			warnings = append(warnings, "names a bucket that does not exist yet; the first backup tries to create it, so check the name if the bucket is not new")
		case results[i].Failure != "" && !slices.Contains(results[:i], results[i]):
			warnings = append(warnings, fmt.Sprintf("fails on machine %s: %s", p.Called(m), results[i].Failure))
		}
	}
	return &backupcalls.CredentialFindings{Warnings: warnings}
}

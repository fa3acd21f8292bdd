package secrets

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/answers"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// WriteUnits carries out changes of units in a caller's name.
type WriteUnits func(*handler.Request, api.Apply) (*api.Applied, error)

type handlers struct {
	*control.Env
	*control.Writer
	authority  *pki.Authority
	writeUnits WriteUnits
}

// Routes are the calls about secrets. They are sealed with a key from the authority, which is
// nil if this machine does not hold it. seen is what the caller sees of the cluster e.
func Routes(e, seen *control.Env, w *control.Writer, authority *pki.Authority, writeUnits WriteUnits) []handler.Route {
	h := handlers{e, w, authority, writeUnits}
	return []handler.Route{
		handler.Status(seen, rpc.Of(api.SecretsCall), answers.Secrets),
		handler.JSON(rpc.Of(api.SetSecretCall), h.setSecret),
		handler.JSON(rpc.Of(api.SetSecretsCall), h.setSecrets),
		handler.JSON(unitcalls.DryRunSetSecretsCall, h.dryRunSetSecrets),
		handler.JSON(rpc.Of(api.StoreSecretsCall), h.storeSecrets),
		handler.JSON(rpc.Of(api.DryRunStoreSecretsCall), h.dryRunStoreSecrets),
		handler.Action(rpc.Of(api.RemoveSecretCall), h.removeSecret),
		handler.JSON(calls.UnitSecretsCall, h.unitSecrets),
	}
}

// box seals and opens secrets.
func (h handlers) box() (*secret.Box, error) {
	if h.authority == nil {
		return nil, api.Conflict("this machine doesn't have the cluster's CA key, with which secrets are encrypted; ask another control machine")
	}
	return secret.BoxOf(h.authority)
}

func checkSecretName(caller control.Caller, name string) error {
	if strings.HasPrefix(name, registry.LoginSecretPrefix) && caller.ID.Role != pki.Admin {
		return api.Refused("secret %s: refused to %s; the cluster's logins require role admin", name, caller)
	}
	if !unit.IsSecretName(name) {
		return api.BadRequest("secret %q: a name has up to 200 letters, digits, dots, dashes and underscores, and begins with neither dot nor dash", name)
	}
	return nil
}

// neededRevisions are those that a version of a unit or a release of a set has, to which it may go back.
func neededRevisions(p *status.Snapshot, name string) map[uint64]bool {
	needed := map[uint64]bool{}
	for _, u := range p.UnitRecords.Stored() {
		needed[u.GetSecrets()[name]] = true
		needed[u.GetRollout().GetBefore().GetSecrets()[name]] = true
		for _, v := range u.GetHistory() {
			needed[v.GetSecrets()[name]] = true
		}
	}
	for _, rec := range registry.Under[string](p.View, registry.SetsPrefix) {
		set, _ := registry.Decode[registry.Set](rec)
		for _, r := range apps.All(set) {
			for v := range apps.Versions(p.View, r) {
				needed[v.Secrets[name]] = true
			}
		}
	}
	return needed
}

// Current returns the current value of a secret, for the control machine's own use. It bypasses the
// snapshot's cache, so several goroutines may call it with one snapshot.
func Current(p *status.Snapshot, authority *pki.Authority, name string) ([]byte, error) {
	revision := registry.CurrentRevision(registry.Lookup[registry.Secret](p.View, registry.SecretKey(name)))
	if revision == 0 {
		return nil, api.NotFound("the secret %s is not set; set it: clusterctl secret set %[1]s", name)
	}
	box, err := handlers{authority: authority}.box()
	if err != nil {
		return nil, err
	}
	return openSecret(p.View, box, name, revision)
}

func openSecret(view registry.View, box *secret.Box, name string, revision uint64) ([]byte, error) {
	rec, ok := view.Get(registry.SealedKey(name, revision))
	if !ok {
		return nil, api.NotFound("secret %s: its revision %d is no longer kept; set it again: clusterctl secret set %s", name, revision, name)
	}
	sealed, err := registry.Decode[registry.Sealed](rec)
	if err != nil {
		return nil, err
	}
	text, err := box.Open(name, revision, sealed.GetText())
	if err != nil {
		return nil, api.Conflict("%v; set it again: clusterctl secret set %s", err, name)
	}
	return text, nil
}

func (h handlers) removeSecret(r *handler.Request, _ api.None) error {
	name := r.PathValue("secret")
	if err := checkSecretName(r.Caller, name); err != nil {
		return err
	}
	if _, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		if _, ok := p.View.Get(registry.SecretKey(name)); !ok || !r.Caller.Sees(p.Secrets.Record(name).GetSet()) {
			return nil, nil, api.NotFound("secret %s: there is none; see clusterctl secret list", name)
		}
		users := p.Secrets.Users()[name]
		if !seesAll(p, r.Caller, users...) {
			return nil, nil, sharedError(p, r.Caller, name, users)
		}
		if IsForClusterBackup(p.View, name) {
			return nil, nil, api.Refused("secret %s: the backups of the cluster use it; end them first: clusterctl backup --schedule off", name)
		}
		if registry.IsDNSSecret(p.View, name) {
			return nil, nil, api.Refused("secret %s: the ingress gets certificates with it; end that first: clusterctl ingress enable --acme-dns=", name)
		}
		if len(users) > 0 {
			return nil, nil, &api.Problem{Status: http.StatusConflict, Exit: api.ExitRefused,
				Message: fmt.Sprintf("secret %s: %s; change or destroy those units first", name, namedBy(users))}
		}
		return []registry.Precondition{p.View.Unchanged(registry.SecretKey(name))}, []registry.Op{
			{Delete: registry.Single(registry.SecretKey(name))}, {Delete: registry.Prefix(registry.SecretKey(name) + "/")},
		}, nil
	}); err != nil {
		return err
	}
	r.Audit.Add("secret", name)
	return nil
}

// namedBy says which units name a secret, the first few of them.
func namedBy(users []unit.Name) string {
	if len(users) == 1 {
		return string(users[0]) + " names it"
	}
	return phrase.FirstOf(users, 5) + " name it"
}

// unitSecrets gives a machine the values of the secrets of a unit that is assigned to it.
func (h handlers) unitSecrets(r *handler.Request, request api.UnitSecretsRequest) (*api.UnitSecrets, error) {
	m := registry.MachineID(r.Caller.ID.Name)
	if err := h.RefuseRemoved(r.Context(), m); err != nil {
		return nil, err
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	rec, ok := p.View.Get(registry.AssignmentKey(m, request.Unit))
	if !ok {
		return nil, api.Refused("secrets of %s: it is not assigned to machine %s", request.Unit, m.Short())
	}
	a, err := registry.Decode[registry.Assignment](rec)
	if err != nil {
		return nil, err
	}
	if a.GetTarget() == registry.Target_GONE {
		return nil, api.Refused("secrets of %s: it is being removed from machine %s", request.Unit, m.Short())
	}
	box, err := h.box()
	if err != nil {
		return nil, err
	}
	named := p.Files.About(p.View, unit.Hash(a.GetFile()), request.Unit).Secrets
	reply := api.UnitSecrets{Secrets: map[string]api.SecretRevision{}}
	for _, name := range slices.Sorted(maps.Keys(a.GetSecrets())) {
		if !slices.Contains(named, name) {
			return nil, api.Refused("secrets of %s: its file doesn't name %s", request.Unit, name)
		}
		text, err := openSecret(p.View, box, name, a.GetSecrets()[name])
		if err != nil {
			return nil, err
		}
		reply.Secrets[name] = api.SecretRevision{Revision: a.GetSecrets()[name], Text: text}
	}
	return &reply, nil
}

package secrets

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// WriteUnits carries out changes of units in a caller's name.
type WriteUnits func(*route.Request, api.Apply) (*api.Applied, error)

type handlers struct {
	*route.Env
	*route.Writer
	authority  *pki.Authority
	writeUnits WriteUnits
}

// Routes are the calls about secrets. They are sealed with a key from the authority, which is
// nil if this machine does not hold it.
func Routes(e *route.Env, w *route.Writer, authority *pki.Authority, writeUnits WriteUnits) []route.Route {
	h := handlers{e, w, authority, writeUnits}
	return []route.Route{
		route.Status(e, api.SecretsCall, status.AnswerSecrets),
		route.JSON(api.SetSecretCall, h.setSecret),
		route.Action(api.RemoveSecretCall, h.removeSecret),
		route.JSON(api.UnitSecretsCall, h.unitSecrets),
	}
}

// box seals and opens secrets.
func (h handlers) box() (*secret.Box, error) {
	if h.authority == nil {
		return nil, api.Conflict("this machine doesn't have the cluster's CA key, with which secrets are encrypted; ask another control machine")
	}
	key, err := h.authority.Derive(secret.Purpose, secret.KeySize)
	if err != nil {
		return nil, err
	}
	return secret.NewBox(key)
}

func checkSecretName(name string) error {
	if !unit.IsSecretName(name) {
		return api.BadRequest("secret %q: a name has up to 200 letters, digits, dots, dashes and underscores, and begins with neither dot nor dash", name)
	}
	return nil
}

func (h handlers) setSecret(r *route.Request, given api.SecretText) (*api.SecretSet, error) {
	name, who := r.PathValue("secret"), r.Caller.ID.Name
	if err := checkSecretName(name); err != nil {
		return nil, err
	}
	if len(given.Text) == 0 || len(given.Text) > secret.SizeMax {
		return nil, api.BadRequest("secret %s: it has %d bytes; give 1 byte to %d KiB", name, len(given.Text), secret.SizeMax>>10)
	}
	r.Audit.Because(given.Why)
	box, err := h.box()
	if err != nil {
		return nil, err
	}
	var set api.SecretSet
	if _, err := h.Update(r.Context(), func(p *status.Snapshot) (guards []registry.Guard, ops []registry.Op, err error) {
		set, guards, ops, err = planSecret(p, box, name, given.Text, who)
		return guards, ops, err
	}); err != nil {
		return nil, fmt.Errorf("set secret %s: %w", name, err)
	}
	if set.Changed {
		r.Audit.Add("secret", name, "revision", set.Revision)
	} else {
		r.Audit.Skip = true
	}
	if set.Units, err = h.renewSecret(r, name, set.Revision, given.Why); err != nil {
		return nil, fmt.Errorf("secret %s is set, but not all units that use it have it yet; run the same command again to finish: %w", name, err)
	}
	return &set, nil
}

// planSecret says what has to be written to give a secret the value text; nothing if
// it already has it.
func planSecret(p *status.Snapshot, box *secret.Box, name string, text []byte, who string) (set api.SecretSet, guards []registry.Guard, ops []registry.Op, err error) {
	guards = []registry.Guard{p.View.Unchanged(registry.SecretKey(name))}
	old := &registry.Secret{}
	if rec, ok := p.View.Get(registry.SecretKey(name)); ok {
		if old, err = registry.Decode[registry.Secret](rec); err != nil {
			return set, nil, nil, err
		}
		if present, err := openSecret(p.View, box, name, old.GetRevision()); err == nil && bytes.Equal(present, text) {
			return api.SecretSet{Revision: old.GetRevision()}, guards, nil, nil
		}
	}
	if err := checkUsers(p, name, len(text)); err != nil {
		return set, nil, nil, err
	}
	next := &registry.Secret{Revision: old.GetRevision() + 1, ChangedUnixMs: p.Now.UnixMilli(), Who: who}
	needed := neededRevisions(p, name)
	next.Kept = []uint64{next.Revision}
	for _, revision := range old.GetKept() {
		if revision == old.GetRevision() || needed[revision] {
			next.Kept = append(next.Kept, revision)
		} else {
			ops = append(ops, registry.Op{Delete: registry.Single(registry.SealedKey(name, revision))})
		}
	}
	sealed := &registry.Sealed{Text: box.Seal(name, next.Revision, text)}
	ops = append(ops, registry.Op{Key: registry.SecretKey(name), Value: registry.Encode(next)},
		registry.Op{Key: registry.SealedKey(name, next.Revision), Value: registry.Encode(sealed)})
	return api.SecretSet{Revision: next.Revision, Changed: true}, guards, ops, nil
}

// neededRevisions are those that some version of a unit has, to which it may go back.
func neededRevisions(p *status.Snapshot, name string) map[uint64]bool {
	needed := map[uint64]bool{}
	for _, u := range p.StoredUnits() {
		needed[u.GetSecrets()[name]] = true
		needed[u.GetRollout().GetBefore().GetSecrets()[name]] = true
		for _, v := range u.GetHistory() {
			needed[v.GetSecrets()[name]] = true
		}
	}
	return needed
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

// renewSecret gives a new revision to the units that name the secret and haven't got it.
func (h handlers) renewSecret(r *route.Request, name string, revision uint64, why string) ([]api.Unit, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	a := api.Apply{Why: cmp.Or(why, "secret "+name+" changed")}
	for u, rec := range p.StoredUnits() {
		if rec.GetSecrets()[name] != revision && slices.Contains(p.Files.About(p.View, unit.Hash(rec.GetFile()), u).Secrets, name) {
			a.Changes = append(a.Changes, api.Change{Name: u, Existing: true, NewSecrets: true})
		}
	}
	if len(a.Changes) == 0 {
		return []api.Unit{}, nil
	}
	applied, err := h.writeUnits(r, a)
	if err != nil {
		return nil, err
	}
	return applied.Units, nil
}

func (h handlers) removeSecret(r *route.Request, _ api.None) error {
	name := r.PathValue("secret")
	if err := checkSecretName(name); err != nil {
		return err
	}
	if _, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Guard, []registry.Op, error) {
		if _, ok := p.View.Get(registry.SecretKey(name)); !ok {
			return nil, nil, api.NotFound("secret %s: there is none; see clusterctl secret list", name)
		}
		if users := p.SecretUsers()[name]; len(users) > 0 {
			return nil, nil, &api.Problem{Status: http.StatusConflict, Exit: api.ExitRefused,
				Message: fmt.Sprintf("secret %s: %s; change or destroy those units first", name, namedBy(users))}
		}
		return []registry.Guard{p.View.Unchanged(registry.SecretKey(name))}, []registry.Op{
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
	const most = 5
	var names []string
	for _, u := range users[:min(len(users), most)] {
		names = append(names, string(u))
	}
	text, verb := strings.Join(names, ", "), " names it"
	if len(users) > most {
		text += fmt.Sprintf(" and %d more", len(users)-most)
	}
	if len(users) > 1 {
		verb = " name it"
	}
	return text + verb
}

// unitSecrets gives a machine the values of the secrets of a unit that is assigned to it.
func (h handlers) unitSecrets(r *route.Request, request api.UnitSecretsRequest) (*api.UnitSecrets, error) {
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

// Sizes remembers how many bytes revisions of secrets have, by their keys in the
// registry: the instances of a template all ask for the same ones.
type Sizes map[string]int

// Of returns the size of a revision, and 0 if the registry doesn't have it.
func (s Sizes) Of(view registry.View, name string, revision uint64) int {
	key := registry.SealedKey(name, revision)
	size, known := s[key]
	if rec, stored := view.Get(key); stored && !known {
		if sealed, err := registry.Decode[registry.Sealed](rec); err == nil {
			size = secret.SizeOf(sealed.GetText())
		}
		s[key] = size
	}
	return size
}

// CheckSizes refuses a unit that could not start with secrets of these sizes.
func CheckSizes(name unit.Name, text []byte, size func(secret string) int) error {
	loaded, err := container.Load(name, text)
	if err != nil {
		return nil // reported when the file is checked
	}
	if err := secret.CheckSizes(loaded.File.Secrets(name), size); err != nil {
		return api.BadRequest("%s: %v", name, err)
	}
	return nil
}

// checkUsers refuses a new value of a secret if a unit that names the secret could not start
// with it. A value that is no larger than the present one always passes, so that secrets which
// are too large together can be made smaller one by one.
func checkUsers(p *status.Snapshot, name string, size int) error {
	sizes := Sizes{}
	present := func(name string) int {
		s := registry.Lookup[registry.Secret](p.View, registry.SecretKey(name))
		return sizes.Of(p.View, name, s.GetRevision())
	}
	if size <= present(name) {
		return nil
	}
	for user, u := range p.StoredUnits() {
		file := unit.Hash(u.GetFile())
		if !slices.Contains(p.Files.About(p.View, file, user).Secrets, name) {
			continue
		}
		if err := CheckSizes(user, p.View.File(file), func(other string) int {
			if other == name {
				return size
			}
			return present(other)
		}); err != nil {
			return err
		}
	}
	return nil
}

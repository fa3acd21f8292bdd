package status

import (
	"bytes"
	"cmp"
	"iter"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// SecretsIn are the names of the secrets that a unit's text names, sorted. Most texts
// name none, and aren't parsed for it.
func SecretsIn(name unit.Name, text []byte) (names []string) {
	if !bytes.Contains(text, []byte("ecret")) && !bytes.Contains(text, []byte("LoadCredential")) && !bytes.Contains(text, []byte("Backup")) {
		return nil
	}
	loaded, err := container.Load(name, text)
	if err != nil {
		return nil // such a unit doesn't run
	}
	for _, s := range loaded.File.Secrets(name) {
		names = append(names, s.Name)
	}
	return slices.Compact(names)
}

// Secret is a secret's record, which the caller must not change; nil when there is none that can
// be read.
func (p *Snapshot) Secret(name string) *registry.Secret {
	s, looked := p.secrets[name]
	if !looked {
		s = registry.Lookup[registry.Secret](p.View, registry.SecretKey(name))
		if p.secrets == nil {
			p.secrets = map[string]*registry.Secret{}
		}
		p.secrets[name] = s
	}
	return s
}

// OldSecrets are those of the secrets named by a unit's text that are set, and of which the unit
// has another revision than the current one, or none.
func (p *Snapshot) OldSecrets(user unit.Name, u *registry.Unit, named []string) (old []string) {
	if u.GetTarget() == registry.Target_GONE {
		return nil
	}
	for _, name := range named {
		current, has := registry.CurrentRevision(p.Secret(name)), u.GetSecrets()[name]
		if current != 0 && current != has && (has != 0 || p.MayNewlyUse(user, u.GetSet(), name)) {
			old = append(old, name)
		}
	}
	return old
}

// MayNewlyUse reports whether a unit of a set may begin to use a secret, which may belong to another.
// Otherwise a deployer could create secrets under the names that other units are likely to use.
func (p *Snapshot) MayNewlyUse(user unit.Name, set, secret string) bool {
	if strings.HasPrefix(secret, registry.LoginSecretPrefix) { // it is for pulls, and only admins may know it
		return false
	}
	if registry.IsDNSSecret(p.View, secret) {
		return false
	}
	owner, template := p.Secret(secret).GetSet(), p.Template(user)
	return owner == "" || owner == cmp.Or(set, template.GetSet()) ||
		template.GetTarget() != registry.Target_GONE && template.GetSecrets()[secret] != 0 // its template had the secret before the set did
}

// SecretUsers are the units that name each secret, sorted. Until a new version has
// settled, the previous one counts too, because the unit may go back to it. So do the versions of
// releases under way.
func (p *Snapshot) SecretUsers() map[string][]unit.Name {
	users := map[string][]unit.Name{}
	for name, u := range p.StoredUnits() {
		named := p.Files.About(p.View, unit.Hash(u.GetFile()), name).AllSecrets()
		for _, secret := range named {
			users[secret] = append(users[secret], name)
		}
		for _, k := range p.KeptRules(name, u) {
			if k.Password != "" {
				users[k.Password] = append(users[k.Password], name)
			}
		}
		if !registry.UnderWay(u) {
			continue
		}
		for _, secret := range p.Files.About(p.View, unit.Hash(u.Rollout.Before.GetFile()), name).routeSecrets {
			users[secret] = append(users[secret], name)
		}
		for secret := range u.Rollout.Before.GetSecrets() {
			if !slices.Contains(named, secret) {
				users[secret] = append(users[secret], name)
			}
		}
	}
	for r := range UnderRelease(p.View) {
		for _, secret := range p.Files.About(p.View, r.File, r.Name).AllSecrets() {
			users[secret] = append(users[secret], r.Name)
		}
	}
	for secret, names := range users {
		slices.Sort(names)
		users[secret] = slices.Compact(names)
	}
	return users
}

// StoredUnits yields the units that aren't being destroyed, by name.
func (p *Snapshot) StoredUnits() iter.Seq2[unit.Name, *registry.Unit] {
	return func(yield func(unit.Name, *registry.Unit) bool) {
		for rec := range p.View.Range(registry.Prefix(registry.UnitsPrefix)) {
			u, err := registry.Decode[registry.Unit](rec)
			if err != nil || u.GetTarget() == registry.Target_GONE {
				continue
			}
			if !yield(unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix)), u) {
				return
			}
		}
	}
}

// AnswerSecrets answers api.SecretsCall.
func AnswerSecrets(p *Snapshot, _ *http.Request) (*api.Secrets, error) {
	users, old := p.SecretUsers(), map[string][]unit.Name{}
	for name, u := range p.StoredUnits() {
		for _, secret := range p.OldSecrets(name, u, p.Files.About(p.View, unit.Hash(u.GetFile()), name).Secrets) {
			old[secret] = append(old[secret], name)
		}
	}
	list := api.Secrets{Secrets: []api.Secret{}, Stale: p.Stale, Notice: p.Notice}
	for name := range registry.Under[string](p.View, registry.SecretsPrefix) {
		if strings.Contains(name, "/") {
			continue // the secret's value
		}
		one := api.Secret{Name: name, Units: append([]unit.Name{}, users[name]...), OldUnits: old[name]}
		if r := p.Secret(name); r != nil {
			one.Revision, one.Changed, one.Who, one.Set = registry.CurrentRevision(r), time.UnixMilli(r.ChangedUnixMs), r.Who, r.Set
			if r.TakenBack != "" {
				one.TakenBack = &api.SecretTakenBack{Revision: r.Revision, Unit: unit.Name(r.Failure.GetUnit()), Why: r.TakenBack}
			}
		}
		list.Secrets = append(list.Secrets, one)
	}
	return &list, nil
}

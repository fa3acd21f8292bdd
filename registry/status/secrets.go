package status

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// SecretsIn are the names of the secrets that a unit's text names, sorted. Most texts
// name none, and aren't parsed for it.
func SecretsIn(name unit.Name, text []byte) (names []string) {
	if !bytes.Contains(text, []byte("ecret")) && !bytes.Contains(text, []byte("LoadCredential")) {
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

// SecretUsers are the units that name each secret, sorted. Until a new version has
// settled, the previous one counts too, because the unit may go back to it.
func (p *Snapshot) SecretUsers() map[string][]unit.Name {
	users := map[string][]unit.Name{}
	for name, u := range p.StoredUnits() {
		named := p.Files.About(p.View, unit.Hash(u.GetFile()), name).Secrets
		for _, secret := range named {
			users[secret] = append(users[secret], name)
		}
		if !UnderWay(u) {
			continue
		}
		for secret := range u.Rollout.Before.GetSecrets() {
			if !slices.Contains(named, secret) {
				users[secret] = append(users[secret], name)
			}
		}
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

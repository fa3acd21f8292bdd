package server

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// secretSizes remembers how many bytes revisions of secrets have, by their keys in the
// registry: the instances of a template all ask for the same ones.
type secretSizes map[string]int

// of returns the size of a revision, and 0 if the registry doesn't have it.
func (s secretSizes) of(view registry.View, name string, revision uint64) int {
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

// checkSecretSizes refuses a unit that could not start with secrets of these sizes.
func checkSecretSizes(name unit.Name, text []byte, size func(secret string) int) error {
	loaded, err := container.Load(name, text)
	if err != nil {
		return nil // reported when the file is checked
	}
	if err := secret.CheckSizes(loaded.File.Secrets(name), size); err != nil {
		return api.BadRequest("%s: %v", name, err)
	}
	return nil
}

// checkSecrets refuses a change that starts a unit, or gives it a new text, if its secrets are
// too large. A unit that has such secrets already can still be stopped and destroyed.
func (c *changeSet) checkSecrets(view registry.View, change api.Change, old, next *registry.Unit) error {
	starts := change.Target == api.TargetLaunched || change.Restart
	if len(next.GetSecrets()) == 0 || c.hidesSecrets || !starts && next.GetFile() == old.GetFile() {
		return nil
	}
	return checkSecretSizes(change.Name, c.text(view, unit.Hash(next.GetFile())), func(name string) int {
		return c.secretSizes.of(view, name, next.GetSecrets()[name])
	})
}

// checkUsers refuses a new value of a secret if a unit that names the secret could not start
// with it. A value that is no larger than the present one always passes, so that secrets which
// are too large together can be made smaller one by one.
func checkUsers(p *status.Picture, name string, size int) error {
	sizes := secretSizes{}
	present := func(name string) int {
		rec, _ := p.View.Get(registry.SecretKey(name))
		s, _ := registry.Decode[registry.Secret](rec)
		return sizes.of(p.View, name, s.GetRevision())
	}
	if size <= present(name) {
		return nil
	}
	for user, u := range p.StoredUnits() {
		file := unit.Hash(u.GetFile())
		if !slices.Contains(p.Files.About(p.View, file, user).Secrets, name) {
			continue
		}
		text, _ := p.View.Get(registry.FileKey(file))
		if err := checkSecretSizes(user, text.Value, func(other string) int {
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

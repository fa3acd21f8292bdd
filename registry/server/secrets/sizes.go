package secrets

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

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
		rec, _ := p.View.Get(registry.SecretKey(name))
		s, _ := registry.Decode[registry.Secret](rec)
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
		text, _ := p.View.Get(registry.FileKey(file))
		if err := CheckSizes(user, text.Value, func(other string) int {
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

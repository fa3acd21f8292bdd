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

// checkUsers refuses new values of secrets if a unit that names one could not start with them.
// Values that are no larger than the present ones always pass, so that secrets which are too
// large together can be made smaller one by one.
func checkUsers(p *status.Snapshot, values []api.SecretValue) error {
	sizes := Sizes{}
	present := func(name string) int { return sizes.Of(p.View, name, registry.CurrentRevision(p.Secrets.Record(name))) }
	given, grows := map[string]int{}, map[string]bool{}
	for _, v := range values {
		if given[v.Name] = len(v.Text); len(v.Text) > present(v.Name) {
			grows[v.Name] = true
		}
	}
	if len(grows) == 0 {
		return nil
	}
	for user, u := range p.UnitRecords.Stored() {
		file := unit.Hash(u.GetFile())
		if !slices.ContainsFunc(p.Files.About(p.View, file, user).Secrets, func(name string) bool { return grows[name] }) {
			continue
		}
		if err := CheckSizes(user, p.View.File(file), func(name string) int {
			if size, isNew := given[name]; isNew {
				return size
			}
			return present(name)
		}); err != nil {
			return err
		}
	}
	return nil
}

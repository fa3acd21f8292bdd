package secretsize

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Cache remembers how many bytes revisions of secrets have, by their keys in the
// registry: the instances of a template all ask for the same ones.
type Cache map[string]int

// Of returns the size of a revision, and 0 if the registry doesn't have it.
func (s Cache) Of(view registry.View, name string, revision uint64) int {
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

// Check refuses a unit that could not start with secrets of these sizes.
func Check(name unit.Name, text []byte, size func(secret string) int) error {
	loaded, err := container.Load(name, text)
	if err != nil {
		return nil // reported when the file is checked
	}
	if err := secret.CheckSizes(loaded.File.Secrets(name), size); err != nil {
		return api.BadRequest("%s: %v", name, err)
	}
	return nil
}

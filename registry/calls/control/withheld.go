package control

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/bundle"
)

// Withheld returns the keys of the files whose content the caller must not get. Bundled files are
// kept from those who only read, because environment and configuration files often have
// passwords. A deployer's view has only its own files to begin with.
func (c Caller) Withheld(view registry.View) map[string]bool {
	if c.Operates() || c.IsDeployer() {
		return nil
	}
	keys := map[string]bool{}
	for text := range view.Range(registry.Prefix(registry.FilesPrefix)) {
		for _, content := range bundle.Stored(text.Value) {
			keys[registry.FileKey(content)] = true
		}
	}
	return keys
}

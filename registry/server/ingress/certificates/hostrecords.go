package certificates

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// KeysOf returns the keys of the certificates that are stored for a host.
func KeysOf(view registry.View, host route.Host) (keys []string) {
	for rec := range view.Range(registry.Prefix(recordsOf(host))) {
		keys = append(keys, rec.Key)
	}
	return keys
}

package installer

import (
	"context"
	"encoding/base64"
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
)

// savedChange is a [registry.IngressChange] in base64. Empty: none with sealed settings.
type savedChange string

func saveChange(c *registry.IngressChange) savedChange {
	if len(c.GetSealed()) == 0 {
		return ""
	}
	return savedChange(base64.StdEncoding.EncodeToString(registry.Encode(c)))
}

// record is nil for an empty or damaged one.
func (s savedChange) record() *registry.IngressChange {
	value, _ := base64.StdEncoding.DecodeString(string(s))
	change, _ := registry.Decode[registry.IngressChange](registry.Record{Value: value})
	return change
}

// restoreSettings hands a change to the registry that has lost it.
func (i *Installer) restoreSettings(ctx context.Context, lost savedChange, epoch uint64) error {
	if err := i.Restore(ctx, ingress.SavedChange{Record: registry.Encode(lost.record())}); err != nil {
		return fmt.Errorf("give the settings of the ingress to the restored cluster store: %w", err)
	}
	i.restoredIn = epoch
	return nil
}

package systemd

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// failedRequirement returns the unit whose failure has kept u from starting, which u may require only through
// others; empty if systemd no longer shows one.
func (b *bus) failedRequirement(ctx context.Context, u unit.Name) unit.Name {
	found := []unit.Name{u}
	for i := 0; i < len(found); i++ {
		for _, property := range []string{"Requires", "Requisite", "BindsTo"} {
			var names []unit.Name
			_ = b.property(ctx, unitPath(found[i]), unitIface, property, &names) // the caller has a vaguer message
			for _, name := range names {
				var state string
				_ = b.property(ctx, unitPath(name), unitIface, "SubState", &state)
				switch {
				case state == "failed", state == "auto-restart":
					return name
				case state == "dead" && !slices.Contains(found, name):
					found = append(found, name)
				}
			}
		}
	}
	return ""
}

package routes

import (
	"context"

	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Names returns the routes in the proxies' table whose hosts belong to the sets that a caller sees. There
// are none while the ingress is disabled.
func (d *Directory) Names(
	ctx context.Context, known *status.Snapshot, sees func(set string) bool,
) (names []string, err error) {
	err = d.read(ctx, known, func(*status.Snapshot) error {
		if d.index == nil {
			return nil
		}
		for _, h := range d.index.hosts {
			if !sees(h.owner) {
				continue
			}
			for _, r := range h.entry.Routes {
				names = append(names, route.Route{Host: h.name, Path: r.Path}.String())
			}
		}
		return nil
	})
	return names, err
}

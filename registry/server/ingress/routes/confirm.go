package routes

import (
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Unconfirmed names the ingress machines that don't confirm some guards, and says whether waiting may help.
type Unconfirmed func(context.Context, *status.Snapshot, ingress.AccessRuleSum) (hosts []string, mayFollow bool)

// ConfirmRoutes answer [ingress.ConfirmCall].
func ConfirmRoutes(d *Directory, ask Unconfirmed) []handler.Route {
	return []handler.Route{handler.JSON(ingress.ConfirmCall, func(r *handler.Request, _ api.None) (*ingress.Confirmation, error) {
		missing, err := d.awaitGuards(r.Context(), ask, r.Caller.Sees, r.URL.Query()["secret"])
		return &ingress.Confirmation{Missing: missing}, err
	})}
}

// awaitGuards reads the table anew in each round, since a proxy may skip one.
func (d *Directory) awaitGuards(ctx context.Context, ask Unconfirmed, sees func(set string) bool, secrets []string) ([]string, error) {
	pauses := backoff.Backoff{First: 50 * time.Millisecond, Max: time.Second}
	for begun := time.Now(); ; pauses.Wait(ctx) {
		var known *status.Snapshot
		var table *ingress.Table
		err := d.readFresh(ctx, func(p *status.Snapshot) error {
			if d.index != nil && d.index.hasGuard(sees, secrets) {
				known, table = p, &d.edition.table
			}
			return ctx.Err()
		})
		if err != nil || table == nil {
			return nil, err
		}
		if missing, mayFollow := ask(ctx, known, table.AccessRuleSum()); !mayFollow ||
			time.Since(begun) >= ingress.ConfirmMax {
			return missing, nil
		}
	}
}

// hasGuard reports whether a caller sees an access rule or confirm=; given secrets, an access rule that uses any of
// them.
func (x *index) hasGuard(sees func(set string) bool, secrets []string) bool {
	isProtected := func(r ingress.Route) bool { return r.IsGuarded() || r.Confirm }
	for _, h := range x.hosts {
		isMeant := len(secrets) == 0 || slices.ContainsFunc(h.passwords, func(name string) bool { return slices.Contains(secrets, name) })
		if isMeant && sees(h.owner) && slices.ContainsFunc(h.entry.Routes, isProtected) {
			return true
		}
	}
	return false
}

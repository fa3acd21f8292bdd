package apply

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// resolveSecrets says which revisions of its secrets the unit has after a change. They
// stay with its version: a new text takes the newest, and so does a change that asks
// for them.
func (c *changeSet) resolveSecrets(view registry.View, change api.Change, old, next *registry.Unit, s *step) error {
	if next.File == old.GetFile() && !change.NewSecrets && old.GetTarget() != registry.Target_GONE {
		return nil
	}
	next.Secrets = nil
	for _, name := range status.SecretsIn(change.Name, c.text(view, unit.Hash(next.File))) {
		rec, set := view.Get(registry.SecretKey(name))
		s.guards = append(s.guards, registry.Guard{Key: registry.SecretKey(name), Modified: rec.Modified})
		if !set { // the machine may have a secret of its own by that name
			continue
		}
		r, err := registry.Decode[registry.Secret](rec)
		if err != nil {
			return api.Conflict("%s: its secret %s: %v", change.Name, name, err)
		}
		if next.Secrets == nil {
			next.Secrets = map[string]uint64{}
		}
		if next.Secrets[name] = r.GetRevision(); old.GetSecrets()[name] == 0 || old.GetTarget() == registry.Target_GONE {
			s.touch = append(s.touch, rec) // a removal that looked before this unit named it fails
		}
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
	return secrets.CheckSizes(change.Name, c.text(view, unit.Hash(next.GetFile())), func(name string) int {
		return c.secretSizes.Of(view, name, next.GetSecrets()[name])
	})
}

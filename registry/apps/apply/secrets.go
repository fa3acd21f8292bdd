package apply

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// markDry prepares the checks of secrets for a dry run.
func (c *changeSet) markDry(caller control.Caller) {
	c.hidesSecrets, c.assumed = !caller.Operates(), toSet(c.AssumeSecrets)
}

func (c *changeSet) isDry() bool { return c.assumed != nil }

func toSet(names []string) map[string]bool {
	set := map[string]bool{}
	for _, name := range names {
		set[name] = true
	}
	return set
}

// resolveSecrets says which revisions of its secrets the unit has after a change. They
// stay with its version: a new text takes the current ones, and so does a change that asks
// for them. An instance that takes its template's text takes its revisions, too: the current ones
// may be those of a release that has failed, or has been rolled back.
func (c *changeSet) resolveSecrets(p *status.Snapshot, change api.Change, old, next *registry.Unit, s *step) error {
	newText := next.File != old.GetFile() || old.GetTarget() == registry.Target_GONE
	if !newText && !change.NewSecrets {
		return nil
	}
	if err := c.checkDNSSecret(p.View, change.Name, unit.Hash(next.File)); newText && err != nil {
		return err
	}
	var inherited map[string]uint64
	template := p.UnitRecords.Template(change.Name)
	if change.File == "" && !change.NewSecrets && template.GetFile() == next.File {
		inherited = template.GetSecrets()
	}
	next.Secrets = nil
	for _, name := range status.SecretsIn(change.Name, c.text(p.View, unit.Hash(next.File))) {
		rec, set := p.View.Get(registry.SecretKey(name))
		s.preconditions = append(s.preconditions,
			registry.Precondition{Key: registry.SecretKey(name), Modified: rec.Modified})
		if !set { // the machine may have a secret of its own by that name
			continue
		}
		r, err := registry.Decode[registry.Secret](rec)
		if err != nil {
			return api.Conflict("%s: its secret %s: %v", change.Name, name, err)
		}
		if old.GetSecrets()[name] == 0 || old.GetTarget() == registry.Target_GONE {
			if may := p.Secrets.MayNewlyUse(change.Name, cmp.Or(change.Set, next.GetSet()), name); !may && newText {
				return api.Refused("%s: its secret %s belongs to another application, whose deployers can change it; use a secret with another name, "+
					"or apply the unit as part of that application; see clusterctl secret list", change.Name, name)
			} else if !may {
				continue // it named the secret before that existed, and keeps the machine's
			}
			s.touch = append(s.touch, rec) // a removal that looked before this unit named it fails
		}
		if next.Secrets == nil {
			next.Secrets = map[string]uint64{}
		}
		next.Secrets[name] = cmp.Or(inherited[name], registry.CurrentRevision(r))
	}
	return nil
}

// losesSecret reports whether a unit no longer has a revision of one of its secrets.
func losesSecret(old, next *registry.Unit) bool {
	for name := range old.GetSecrets() {
		if next.GetSecrets()[name] == 0 {
			return true
		}
	}
	return false
}

// onTrial are the revisions of secrets that are taken back if a unit fails in its rollout from
// before to next. They are blamed only if the unit ran until they were set, and has had no other
// new version since.
func (c *changeSet) onTrial(p *status.Snapshot, change api.Change, old, next *registry.Unit, before *registry.UnitVersion) map[string]uint64 {
	if before.GetFile() != next.File || change.Version != 0 || len(change.Images) > 0 || change.NewImages {
		return nil
	}
	trial := map[string]uint64{}
	if registry.UnderWay(old) {
		maps.Copy(trial, old.Rollout.OnTrial)
	}
	if len(c.OnTrial) > 0 && (len(trial) > 0 || unitstatus.Of(p).Runs(change.Name)) {
		maps.Copy(trial, c.OnTrial)
	}
	return trial
}

// checkRevisions refuses a deployer's steps that give a unit another revision of a secret which is
// not its set's. A unit that keeps its text is not judged, and the secret may have a new owner.
func checkRevisions(view registry.View, steps []step) error {
	for _, s := range steps {
		if len(s.record.GetSecrets()) == 0 || s.bringsNew(view) {
			continue
		}
		forBackup := onlyForBackup(ownership.Member{Name: s.name, Text: view.File(unit.Hash(s.record.File))})
		had := registry.Lookup[registry.Unit](view, registry.UnitKey(s.name)).GetSecrets()
		for _, name := range slices.Sorted(maps.Keys(s.record.Secrets)) {
			if name != forBackup && s.record.Secrets[name] != had[name] && registry.Lookup[registry.Secret](view, registry.SecretKey(name)).GetSet() != s.record.Set {
				return api.Refused("%s: it would get another value of the secret %s, which does not belong to the application %s; "+
					"use a secret of the application, or ask an operator to make this change", s.name, name, s.record.Set)
			}
		}
	}
	return nil
}

// onlyForBackup returns the secret that only the unit's machine reads, for Backup=; empty if there is none.
func onlyForBackup(m ownership.Member) string {
	if !bytes.Contains(m.Text, []byte("Backup")) {
		return ""
	}
	loaded, err := container.Load(m.Name, m.Text)
	if err != nil {
		return "" // such a unit doesn't run
	}
	return loaded.File.OnlyForBackup(m.Name)
}

// keepBackupSecrets keeps a deployer's rollback from bringing back an old password or repository,
// which would stop the backups.
func (c *changeSet) keepBackupSecrets(view registry.View, steps []step) {
	for _, s := range steps {
		had := registry.Lookup[registry.Unit](view, registry.UnitKey(s.name)).GetSecrets()
		if s.record == nil || maps.Equal(had, s.record.Secrets) {
			continue
		}
		name := onlyForBackup(c.member(view, s))
		current := registry.CurrentRevision(registry.Lookup[registry.Secret](view, registry.SecretKey(name)))
		if current == 0 || current == s.record.Secrets[name] {
			continue
		}
		s.record.Secrets = maps.Collect(maps.All(s.record.Secrets)) // it may be nil, or an earlier version's
		s.record.Secrets[name] = current
		if len(s.record.History) > 0 {
			s.record.History[0].Secrets = s.record.Secrets
		}
	}
}

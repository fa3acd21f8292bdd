package secrets

import (
	"bytes"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// isForBackups says that a secret tells root on a machine where to write. The default name counts
// from the start, or an admin would later put the password into a deployer's secret.
func (o ownership) isForBackups(name string, old *registry.Secret) bool {
	if name == unit.BackupSecretDefault && old == nil {
		return true
	}
	return slices.ContainsFunc(o.users[name], func(user unit.Name) bool {
		u := registry.Lookup[registry.Unit](o.p.View, registry.UnitKey(user))
		loaded, err := container.Load(user, o.p.View.File(unit.Hash(u.GetFile())))
		return err == nil && slices.ContainsFunc(loaded.File.Secrets(user), func(s unit.Secret) bool { return s.ForBackup && s.Name == name })
	})
}

// isRepository says that backups use a secret, or that nothing uses it yet and it looks like theirs.
func (o ownership) isRepository(v api.SecretValue, owner string) bool {
	if IsForClusterBackup(o.p.View, v.Name) || o.isForBackups(v.Name, &registry.Secret{}) {
		return true
	}
	looksSo := v.Name == unit.BackupSecretDefault || bytes.Contains(textfile.Decode(v.Text), []byte("RESTIC_REPOSITORY="))
	return looksSo && owner == "" && len(o.users[v.Name]) == 0
}

package secrets

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// ForClusterBackup returns the secret that says where the leader writes the cluster's backups, as
// root. It refuses one that a deployer can set.
func ForClusterBackup(view registry.View, authority *pki.Authority, name string) ([]byte, error) {
	record := registry.Lookup[registry.Secret](view, registry.SecretKey(name))
	if record == nil {
		return nil, api.NotFound("the secret %s is not set; give it the repository and its password: clusterctl secret set %[1]s FILE", name)
	}
	if record.Set != "" {
		return nil, api.Refused("the secret %s belongs to the application %s, whose deployers can change it; schedule the backups with another one, in --secret", name, record.Set)
	}
	box, err := handlers{authority: authority}.box()
	if err != nil {
		return nil, err
	}
	return openSecret(view, box, name, registry.CurrentRevision(record))
}

// IsForClusterBackup says that the schedule of the cluster's backups names a secret.
func IsForClusterBackup(view registry.View, name string) bool {
	return registry.Lookup[registry.BackupSchedule](view, registry.BackupScheduleKey).GetSecret() == name
}

package purges

import (
	"bytes"

	"github.com/clusterd/clusterd/registry/apps/apply"
	"github.com/clusterd/clusterd/registry/apps/purger"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/ingress/certificates"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// NewPurger returns the service that purges applications, connected to their secrets, certificates and
// volumes. The authority decrypts secrets.
func NewPurger(a apply.Applier, authority *pki.Authority) purger.Purger {
	// The value tells, because the unit with Backup= may be gone. A value that can't be read might be one.
	opensBackups := func(p *status.Snapshot, name string) bool {
		value, err := secrets.Current(p, authority, name)
		namesRepository := bytes.Contains(textfile.Decode(value), []byte("RESTIC_REPOSITORY")) // as backups read it
		return err != nil || namesRepository || secrets.IsForClusterBackup(p.View, name)
	}
	return purger.Purger{
		Applier:         a,
		OpensBackups:    opensBackups,
		CertificateKeys: certificates.KeysOf,
		ChangeDataset:   replica.Change,
		NeedLastBackup:  replica.NeedLastBackup,
		TakeLastBackups: replica.LastBackups{Remote: a.Remote, Authority: authority}.Take,
	}
}

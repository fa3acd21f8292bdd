package purger

import (
	"context"
	"errors"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/apply"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Purger begins and continues the purges of applications, and keeps their lifetimes.
type Purger struct {
	apply.Applier

	// OpensBackups reports whether a secret may be needed to read backups. A purge keeps such a secret.
	OpensBackups func(p *status.Snapshot, secret string) bool
	// CertificateKeys returns the keys of a host's certificates in the cluster store.
	CertificateKeys func(registry.View, route.Host) []string
	// ChangeDataset updates the record of a replicated volume's dataset.
	ChangeDataset func(
		ctx context.Context, w *control.Writer, volume string, change func(*status.Snapshot, status.Dataset) error,
	) error
	// NeedLastBackup returns the volumes that must be backed up before they are deleted.
	NeedLastBackup func(p *status.Snapshot, volumes []string) []string
	// TakeLastBackups makes those backups, or waits a while for their end.
	TakeLastBackups func(context.Context, *status.Snapshot, volumecalls.LastBackupRequest) (api.VolumeBackups, error)
}

var errNothingToWrite = errors.New("nothing is to be written")

// update is Update for a plan that may have no operations. It reports whether it has written.
func (h Purger) update(ctx context.Context, plan func(*status.Snapshot) (transaction, error)) (bool, error) {
	_, err := h.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		t, err := plan(p)
		if err == nil && len(t.ops) == 0 {
			err = errNothingToWrite
		}
		return t.preconditions, t.ops, err
	})
	if errors.Is(err, errNothingToWrite) {
		return false, nil
	}
	return err == nil, err
}

type transaction struct {
	preconditions []registry.Precondition
	ops           []registry.Op
}

// about returns a transaction that fails if a set's record, lifetime or purge has changed.
func about(view registry.View, set string, ops ...registry.Op) transaction {
	t := transaction{ops: ops}
	for _, key := range []string{registry.SetKey(set), registry.LifetimeKey(set), registry.PurgeKey(set)} {
		t.preconditions = append(t.preconditions, view.Unchanged(key))
	}
	return t
}

func deletion(key string) registry.Op { return registry.Op{Delete: registry.Single(key)} }

// event logs what has become of a set, for clusterctl events.
func (h Purger) event(set, what string) {
	h.Log.Info("end of an application", "set", set, "reason", "application "+set+" "+what, registry.EventKey, registry.EventRelease)
}

// clip keeps a record small.
func clip(text string) string {
	const bytesMax = 1 << 10
	return text[:min(len(text), bytesMax)]
}

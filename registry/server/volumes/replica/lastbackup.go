package replica

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// LastBackups backs up volumes before they are deleted; see [volumecalls.LastBackupOrder].
type LastBackups struct {
	Remote    *control.Remote
	Authority *pki.Authority // opens the secrets
}

// Routes are the calls for last backups. replicator is this machine's service; nil: it has none.
func (l LastBackups) Routes(e *control.Env, replicator *api.Client) []handler.Route {
	take := func(r *handler.Request, in volumecalls.LastBackupRequest) (*api.VolumeBackups, error) {
		p, err := e.Fresh(r.Context())
		if err != nil {
			return nil, err
		}
		made, err := l.Take(r.Context(), p, in)
		r.Audit.Skip = err == nil && len(made.Backups) == 0
		for _, b := range made.Backups {
			r.Audit.Add("volume", b.Volume)
		}
		return &made, err
	}
	return []handler.Route{handler.JSON(volumecalls.LastBackupCall, take),
		Relay(replicator, volumecalls.LocalLastBackupCall)}
}

// WaivesLastBackup reports whether a request allows a deletion without a last backup.
func WaivesLastBackup(r *handler.Request) bool {
	return r.URL.Query().Get(volumecalls.AllowNoBackup) == "yes"
}

// NeedLastBackup returns those of some volumes that have backups, or were to have some. A drill has
// only copies of production's data, and must not write to its repositories.
func NeedLastBackup(p *status.Snapshot, volumes []string) []string {
	if volumestatus.IsDrill(p.View) {
		return nil
	}
	datasets := status.Datasets(p.View)
	return slices.DeleteFunc(slices.Clone(volumes), func(volume string) bool {
		d := datasets[volume]
		return d.Dataset == nil || d.Removed || backupSecretOf(d, volume) == ""
	})
}

// backupSecretOf is empty for a volume that has never had Backup=.
func backupSecretOf(d status.Dataset, volume string) string {
	secret := cmp.Or(d.Backup.For(volume).GetSecret(), d.BackupSecrets[volume])
	if _, had := d.LastBackups[volume]; had || d.LastUnnamedBackup != 0 {
		return cmp.Or(secret, defaultSecret) // not every record names the secret
	}
	return secret
}

// Take makes one backup of the volumes that need one, or waits a while for its end.
func (l LastBackups) Take(
	ctx context.Context, p *status.Snapshot, in volumecalls.LastBackupRequest,
) (api.VolumeBackups, error) {
	return l.ask(ctx, p, in.Volumes, volumecalls.LastBackupOrder{Attempt: in.Attempt})
}

// TakeIfChanged is Take for the volumes that have changed since their primary has made a last backup.
func (l LastBackups) TakeIfChanged(
	ctx context.Context, p *status.Snapshot, in volumecalls.LastBackupRequest,
) (api.VolumeBackups, error) {
	return l.ask(ctx, p, in.Volumes, volumecalls.LastBackupOrder{Attempt: in.Attempt, IfChanged: true})
}

// ask completes an order for each dataset, and sends them all at once.
func (l LastBackups) ask(
	ctx context.Context, p *status.Snapshot, volumes []string, order volumecalls.LastBackupOrder,
) (api.VolumeBackups, error) {
	datasets := status.Datasets(p.View)
	byDataset := map[string][]string{}
	order.Mark = setbackup.Mark{Instant: p.Now}
	for _, volume := range slices.Compact(slices.Sorted(slices.Values(NeedLastBackup(p, volumes)))) {
		d := datasets[volume]
		byDataset[d.Name] = append(byDataset[d.Name], volume)
		// The other volumes may be empty, and the mark would then be incomplete.
		if volumestatus.BackupsOf(p).HasOwnBackup(d, volume) {
			order.Mark.Volumes = append(order.Mark.Volumes, volume)
		}
	}
	names := slices.Sorted(maps.Keys(byDataset))
	results := make([]api.VolumeBackups, len(names))
	errs := make([]error, len(names))
	var asking sync.WaitGroup
	for i, name := range names {
		own := byDataset[name]
		asking.Go(func() {
			var err error
			results[i], err = l.askPrimary(ctx, p, datasets[own[0]], own, order)
			if err != nil {
				errs[i] = api.Conflict("the last backup of %s has failed: %v", phrase.SomeOf(own), err)
			}
		})
	}
	asking.Wait()
	return sumOf(results), cmp.Or(errs...)
}

func (l LastBackups) askPrimary(
	ctx context.Context, p *status.Snapshot, d status.Dataset, volumes []string, order volumecalls.LastBackupOrder,
) (api.VolumeBackups, error) {
	order.Repositories = map[string]volumecalls.LastBackupRepository{}
	for _, volume := range volumes {
		secret := backupSecretOf(d, volume)
		value, _ := secrets.Current(p, l.Authority, secret) // the primary misses it only if the volume has data
		order.Repositories[volume] = volumecalls.LastBackupRepository{Secret: secret, Value: value}
	}
	made, err := AskPrimary(ctx, l.Remote, p, d, volumecalls.LocalLastBackupCall, order)
	if err != nil {
		return api.VolumeBackups{}, err
	}
	return *made, nil
}

// sumOf names the backups only once all are complete.
func sumOf(results []api.VolumeBackups) (sum api.VolumeBackups) {
	for _, made := range results {
		sum.UnderWay = sum.UnderWay || made.UnderWay
		sum.Backups = append(sum.Backups, made.Backups...)
		sum.Progress = append(sum.Progress, made.Progress...)
	}
	if sum.UnderWay {
		sum.Backups = nil
	}
	return sum
}

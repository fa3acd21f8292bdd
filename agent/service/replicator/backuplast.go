package replicator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// lastBackups are the backups of volumes that are about to be deleted; see [volumecalls.LastBackupOrder].
type lastBackups struct {
	*datasetEnv
	layout
	backups *backups

	call slowCall[api.VolumeBackups]
	// stamps has the changeStamp of each volume at its last backup. Only the work of call uses it.
	stamps map[string]int64
}

// backUpLastForCaller waits for an earlier request, whose caller may have left.
func (l *lastBackups) backUpLastForCaller(
	ctx context.Context, in volumecalls.LastBackupOrder,
) (api.VolumeBackups, error) {
	if l.call.isBusyWithOther(in.Attempt) {
		backoff.Sleep(ctx, time.Second)
		return l.backups.backupUnderWay(), nil
	}
	work := func(ctx context.Context) (api.VolumeBackups, error) {
		made, err := l.backUpLast(ctx, in)
		if err != nil {
			return made, api.Conflict("%s", oneLine(err))
		}
		return made, nil
	}
	made, done, err := l.call.await(ctx, l.replicator, in.Attempt, work)
	if !done {
		return l.backups.backupUnderWay(), nil
	}
	return made, err
}

// backUpLast succeeds only if the repositories have all the present data of the volumes.
func (l *lastBackups) backUpLast(ctx context.Context, in volumecalls.LastBackupOrder) (api.VolumeBackups, error) {
	ctx, job, err := l.backups.awaitJob(ctx, func() (isReady bool, _ error) { return true, nil })
	if err != nil {
		return api.VolumeBackups{}, err
	}
	defer l.backups.finishBackupJob(job)
	stamps, err := l.stampsToBackUp(in)
	if err != nil || len(stamps) == 0 {
		return api.VolumeBackups{}, err
	}
	volumes := slices.Sorted(maps.Keys(stamps))
	o := job.withRepositories(in.Repositories)
	part := l.backups.partAlone(api.BackupRequest{})
	part.Mark = in.Mark
	repos, unopened := l.backups.openRepositories(ctx, o, volumes, part.BackupRequest)
	made, _, err := l.backups.sendBackups(ctx, o, repos, volumes, part)
	if err := errors.Join(unopened, err); err != nil {
		return api.VolumeBackups{}, err
	}
	for _, volume := range volumes {
		if err := l.checkAllIsBackedUp(volume, stamps[volume]); err != nil {
			return api.VolumeBackups{}, err
		}
	}
	if l.stamps == nil {
		l.stamps = map[string]int64{}
	}
	maps.Copy(l.stamps, stamps)
	l.replicator.log.Info("last backup made", "dataset", l.name, "volumes", strings.Join(volumes, " "))
	return made, nil
}

// stampsToBackUp returns the changeStamp of each volume of an order that has data to save.
func (l *lastBackups) stampsToBackUp(in volumecalls.LastBackupOrder) (map[string]int64, error) {
	stamps := map[string]int64{}
	for volume := range in.Repositories {
		if !slices.Contains(l.next.Load().GetVolumes(), volume) {
			return nil, fmt.Errorf("this machine has no order for volume %s; try again", volume)
		}
		if l.isNew(volume) {
			continue
		}
		stamp, err := changeStamp(filepath.Join(l.live(), volume))
		if err != nil {
			return nil, fmt.Errorf("read volume %s: %.300w", volume, err)
		}
		if saved, has := l.stamps[volume]; !in.IfChanged || !has || saved != stamp {
			stamps[volume] = stamp
		}
	}
	return stamps, nil
}

// checkAllIsBackedUp follows the backup of a volume, which had the given changeStamp before.
func (l *lastBackups) checkAllIsBackedUp(volume string, before int64) error {
	var omitted omissions
	omitted.nested, omitted.unlisted = l.host.Nested(l.live())
	l.mu.Lock()
	omitted.long = l.backups.longPaths
	l.mu.Unlock()
	if lacking := omitted.in(volume); len(lacking) > 0 {
		return fmt.Errorf("the backup of %s lacks %s", volume, strings.Join(lacking, ", "))
	}
	if now, err := changeStamp(filepath.Join(l.live(), volume)); err != nil || now != before {
		return fmt.Errorf("volume %s was written to during the backup; stop its units", volume)
	}
	return nil
}

// withRepositories returns the order with the repositories of a call, in place of those of its units.
func (o order) withRepositories(byVolume map[string]volumecalls.LastBackupRepository) order {
	o.Dataset = proto.CloneOf(o.Dataset)
	o.Backup = &registry.BackupOrder{Elsewhere: map[string]*registry.BackupOrder{}}
	o.sentSecrets = map[string][]byte{}
	for volume, r := range byVolume {
		o.Backup.Elsewhere[volume] = &registry.BackupOrder{Secret: r.Secret}
		o.sentSecrets[r.Secret] = r.Value
	}
	return o
}

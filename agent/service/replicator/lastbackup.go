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

// lastBackups are the backups of volumes that are about to be deleted; see package lastbackup.
type lastBackups struct {
	call slowCall[api.VolumeBackups]
	// stamps has the changeStamp of each volume at its last backup. Only the work of call uses it.
	stamps map[string]int64
}

// backUpLastForCaller waits for an earlier request, whose caller may have left.
func (d *dataset) backUpLastForCaller(ctx context.Context, in volumecalls.LastBackupOrder) (api.VolumeBackups, error) {
	if d.lastBackups.call.isBusyWithOther(in.Attempt) {
		backoff.Sleep(ctx, time.Second)
		return d.backupUnderWay(), nil
	}
	work := func(ctx context.Context) (api.VolumeBackups, error) {
		made, err := d.backUpLast(ctx, in)
		if err != nil {
			return made, api.Conflict("%s", oneLine(err))
		}
		return made, nil
	}
	made, done, err := d.lastBackups.call.await(ctx, d.replicator, in.Attempt, work)
	if !done {
		return d.backupUnderWay(), nil
	}
	return made, err
}

// backUpLast succeeds only if the repositories have all the present data of the volumes.
func (d *dataset) backUpLast(ctx context.Context, in volumecalls.LastBackupOrder) (api.VolumeBackups, error) {
	ctx, job, err := d.awaitJob(ctx, func() (isReady bool, _ error) { return true, nil })
	if err != nil {
		return api.VolumeBackups{}, err
	}
	defer d.finishBackupJob(job)
	stamps, err := d.stampsToBackUp(in)
	if err != nil || len(stamps) == 0 {
		return api.VolumeBackups{}, err
	}
	volumes := slices.Sorted(maps.Keys(stamps))
	o := job.withRepositories(in.Repositories)
	part := d.partAlone(api.BackupRequest{})
	part.Mark = in.Mark
	repos, unopened := d.openRepositories(ctx, o, volumes, part.BackupRequest)
	made, _, err := d.sendBackups(ctx, o, repos, volumes, part)
	if err := errors.Join(unopened, err); err != nil {
		return api.VolumeBackups{}, err
	}
	for _, volume := range volumes {
		if err := d.checkAllIsBackedUp(volume, stamps[volume]); err != nil {
			return api.VolumeBackups{}, err
		}
	}
	if d.lastBackups.stamps == nil {
		d.lastBackups.stamps = map[string]int64{}
	}
	maps.Copy(d.lastBackups.stamps, stamps)
	d.replicator.log.Info("last backup made", "dataset", d.name, "volumes", strings.Join(volumes, " "))
	return made, nil
}

// stampsToBackUp returns the changeStamp of each volume of an order that has data to save.
func (d *dataset) stampsToBackUp(in volumecalls.LastBackupOrder) (map[string]int64, error) {
	stamps := map[string]int64{}
	for volume := range in.Repositories {
		if !slices.Contains(d.next.Load().GetVolumes(), volume) {
			return nil, fmt.Errorf("this machine has no order for volume %s; try again", volume)
		}
		if d.isNew(volume) {
			continue
		}
		stamp, err := changeStamp(filepath.Join(d.live(), volume))
		if err != nil {
			return nil, fmt.Errorf("read volume %s: %.300w", volume, err)
		}
		if saved, has := d.lastBackups.stamps[volume]; !in.IfChanged || !has || saved != stamp {
			stamps[volume] = stamp
		}
	}
	return stamps, nil
}

// checkAllIsBackedUp follows the backup of a volume, which had the given changeStamp before.
func (d *dataset) checkAllIsBackedUp(volume string, before int64) error {
	var omitted omissions
	omitted.nested, omitted.unlisted = d.host.Nested(d.live())
	d.mu.Lock()
	omitted.long = d.leftOut.unsaved
	d.mu.Unlock()
	if lacking := omitted.in(volume); len(lacking) > 0 {
		return fmt.Errorf("the backup of %s lacks %s", volume, strings.Join(lacking, ", "))
	}
	if now, err := changeStamp(filepath.Join(d.live(), volume)); err != nil || now != before {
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

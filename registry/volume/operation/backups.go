package operation

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

// A restore from backups unpacks all of them before it replaces any volume, or gives up a lost primary.

// downloadAll returns true once each dataset's backups are on the machine that is to serve them.
func (k *planner) downloadAll() bool {
	if k.stopWaiting(); len(k.step.Ops) > 0 {
		return false
	}
	for i, part := range k.Parts {
		d := k.dataset(part)
		switch {
		case d.Dataset == nil && part.Plain: // see pool
		case d.Dataset == nil:
			k.fail(api.ExitFailed, "volume %s no longer exists", part.Volumes[0])
			return false
		case part.Lost && !k.findRescuer(part), !k.download(i):
			return false
		}
	}
	return true
}

func (k *planner) download(i int) bool {
	part := k.Parts[i]
	d, m := k.dataset(part), k.primary(part)
	switch {
	case part.DownloadedOn == m:
		return true
	case k.p.ReplicaReport(d, m).GetTerm().Compare(d.Term) != 0:
		k.wait("%s is preparing its pool for volume %s", k.called(m), part.Volumes[0])
		return false
	}
	if k.Locks == nil {
		k.Locks = map[string]bool{}
	}
	if _, listed := k.Locks[m]; !listed { // the machine deletes the download when it is no longer listed
		k.Locks[m] = false
	}
	k.step.Task = Task{Verb: DownloadBackups, Machine: m, Part: i, Dataset: d.Name, Term: d.Term.GetCount()}
	return false
}

// findRescuer returns true once the engine has chosen a machine for a dataset without copies.
func (k *planner) findRescuer(part *registry.OperationPart) bool {
	switch d := k.dataset(part); {
	case d.Primary == part.DownloadedOn && d.Rescue == nil && !d.InElection():
		part.Lost = false
		return true
	case !volumestatus.ReplicationOf(k.p).LacksCopies(d):
		k.fail(api.ExitFailed, "a machine has returned with volume %s, whose data may be newer than the backup; to replace it anyway, repeat the command", part.Volumes[0])
	case d.Rescue == nil:
		d.Rescue = &registry.Rescue{}
		k.putDataset(d)
	case d.Rescue.Obstacle != "" || d.Rescue.Machine == "":
		k.wait("volume %s needs another machine: %s", part.Volumes[0], cmp.Or(d.Rescue.Obstacle, "the leader is choosing one"))
	default:
		return true
	}
	return false
}

// preparePrimaries follows the stop of the units. It returns true once each part has a dataset with a primary.
func (k *planner) preparePrimaries() bool {
	for _, part := range k.Parts {
		if k.dataset(part).Dataset == nil {
			k.pool(part)
			return false
		}
	}
	for _, part := range k.Parts {
		d := k.dataset(part)
		if part.Lost && !d.Rescue.Ready {
			d.Rescue.Ready = true
			k.putDataset(d)
		}
		if part.Lost {
			k.wait("%s is taking over volume %s", k.called(k.primary(part)), part.Volumes[0])
			return false
		}
	}
	return true
}

// pool gives plain volumes a dataset, in which their present state can stay as a snapshot.
func (k *planner) pool(part *registry.OperationPart) {
	d := k.dataset(part)
	d.Name = part.Volumes[0]
	if _, taken := k.p.View.Get(registry.DatasetKey(d.Name)); taken {
		d.Name += "-" + k.Id
	}
	revision := k.p.View.Unchanged(registry.OperationKey(k.Id)).Modified // it outgrows the terms of earlier datasets with this name
	d.Dataset = &registry.Dataset{Version: registry.RecordVersion, Volumes: part.Volumes, Primary: part.Machine, Copies: 1,
		Term: &registry.Term{Epoch: k.Epoch, Count: uint64(revision)}}
	k.putDataset(d)
}

// lacksData says that a unit could not start. Its machine may not confirm a stop before it has the data.
func (k *planner) lacksData(name string) bool {
	return slices.ContainsFunc(k.Parts, func(part *registry.OperationPart) bool { return slices.Contains(part.Waiting, name) })
}

// stopWaiting comes before the download, during which a release would give up on a job that waits.
func (k *planner) stopWaiting() {
	for _, name := range k.Stop {
		if u := k.record(name); k.lacksData(name) && u.GetTarget() == registry.Target_LAUNCHED && !k.full() {
			u.StoppedFor = k.Id
			k.setTarget(name, u, registry.Target_LOADED)
		}
	}
}

// settleBackups returns true once the restore has left nothing in other records.
func (k *planner) settleBackups() bool {
	for _, part := range k.Parts {
		if k.Failure == "" {
			k.forgetLoss(part)
		} else {
			k.callOffRescue(part)
		}
		if len(k.step.Ops) > 0 {
			return false
		}
	}
	return true
}

func (k *planner) callOffRescue(part *registry.OperationPart) {
	d := k.dataset(part)
	if d.GetRescue() == nil {
		return
	}
	if i := slices.Index(d.Standbys, d.Rescue.Machine); i >= 0 && !k.p.ReplicaReport(d, d.Rescue.Machine).HasData() {
		d.Standbys, d.Dropped = slices.Delete(d.Standbys, i, i+1), append(d.Dropped, d.Rescue.Machine)
	}
	d.Rescue = nil
	k.putDataset(d)
}

// forgetLoss acknowledges one of a part's volumes that was given up with a removed machine.
func (k *planner) forgetLoss(part *registry.OperationPart) {
	for _, volume := range part.Volumes {
		if losses := volumestatus.DataOf(k.p).LossesOf(volume); len(losses) > 0 {
			// only other kinds can fail
			k.step.Preconditions, k.step.Ops, _ = volumestatus.DataOf(k.p).PlanAcknowledgement(losses[0])
			return
		}
	}
}

// SetBackup stores which backup a volume gets.
func SetBackup(to *registry.PartBackup, b volumecalls.Backup) {
	to.Volume, to.Of, to.Id, to.SizeBytes = b.Volume, b.Of, b.ID, b.Bytes
	to.Tags, to.LatestTags = b.Tags, b.LatestTags
	if !b.Time.IsZero() {
		to.UnixMs = b.Time.UnixMilli()
	}
}

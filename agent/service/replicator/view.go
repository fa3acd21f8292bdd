package replicator

import (
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// Backups, the history and restores reach a dataset only through the interfaces in this file. So they
// can't change its term, its role or its confirmations. All the methods need the dataset's lock, except
// that the goroutine of dataset.run may read the order and the two flags without it.

// datasetView tells a part which role the machine has for a dataset.
type datasetView interface {
	appliedOrder() order
	isLoaded() bool
	isServing() bool
	checkWritable() error
}

// backupSource is a dataset, for the code that decides whether to back it up.
type backupSource interface {
	datasetView
	mayBeDeposed() bool
}

// historySource is a dataset, for the code that takes and expires the snapshots of its history.
type historySource interface {
	datasetView
	hasData() bool
	eraseIfDropped() error
}

// quotaTarget is a dataset, for the code that enforces DataMax=.
type quotaTarget interface {
	appliedOrder() order
	hasWritableReplica() bool
}

// roundSender is the primary's replication of the present data, which the history follows.
type roundSender interface {
	currentStreams() *streams
	standbyOf(machine string) *standby
	pruneSent() error
}

// streamReceiver writes a btrfs stream from the primary into the pool.
type streamReceiver interface {
	readStream(path string, abort *func(), w http.ResponseWriter, r *http.Request) error
}

// appliedOrder returns the order that was carried out last.
func (d *dataset) appliedOrder() order { return d.order }

// isLoaded says whether the dataset's directory has been read.
func (d *dataset) isLoaded() bool { return d.loaded }

// isServing says whether this machine is the primary, and all volumes are in place.
func (d *dataset) isServing() bool { return d.serves }

func (d *dataset) hasWritableReplica() bool { return d.hasLive }

// hasData says whether this machine has a writable replica or a snapshot of a round.
func (d *dataset) hasData() bool { return d.hasLive || len(d.snapshots) > 0 }

// checkWritable returns an error unless what is written now stays in the dataset. The lock is held.
func (d *dataset) checkWritable() error {
	if !d.serves || !d.isPrimary(*d.next.Load()) || d.order.Phase != registry.DatasetPhase_DATASET_SERVING {
		return api.Conflict("this machine does not hold the volume now, or is handing it over; try again")
	}
	return nil
}

// mayBeDeposed says that the machine has fenced itself, and that no standby still takes it for the
// primary. Its old data must not become the latest backup. The lock is held.
func (d *dataset) mayBeDeposed() bool {
	for _, s := range d.sender.standbys {
		if s.problem == nil {
			return false
		}
	}
	if len(d.sender.standbys) == 0 {
		return false
	}
	return exists(d.replicator.fenceEnded) || d.order.PrimaryGrant().GetOpen() && !d.hasLease()
}

// eraseIfDropped finishes the deletion of a replica that the cluster has dropped. Its directory stays
// for as long as it has a history or kept snapshots.
func (d *dataset) eraseIfDropped() error {
	if d.failed == nil && d.ownReplica().IsToDrop(d.order.Dataset) {
		return d.erase(false, d.state)
	}
	return nil
}

// currentStreams returns the transfers of the present order; nil: it allows none.
func (snd *sender) currentStreams() *streams { return snd.dataset.streams }

// standbyOf returns nil for a machine that gets no rounds.
func (snd *sender) standbyOf(machine string) *standby { return snd.standbys[machine] }

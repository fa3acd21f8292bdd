package replicator

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// joins moves volumes into and out of a dataset, when the cluster regroups them. Package
// engine/controller/volume/regroup describes the steps.
type joins struct {
	*datasetEnv
	layout
	dataset      *dataset
	links        *volumeLinks
	historyStore *historyStore

	// The dataset's lock guards the rest.
	staged    []string
	unlisted  []string  // volumes whose names lead into the dataset, though the order lacks them
	inherited []string  // volumes whose former snapshots are in the history
	refused   error     // why staging failed; it is tried again at the next start of a unit
	failed    error     // why the rest failed; it is tried again in the next round
	retryAt   time.Time // for volumes that a container had; zero: there are none

	blockers map[string][]unit.Name // see replica.Report.JoinBlockers
}

// stageEvery is for the volumes of a timer's job, whose starts are not announced. It is prime, so as
// not to keep step with the timer.
const stageEvery = 61 * time.Second

func (j *joins) isDone() bool {
	return j.failed == nil && (j.retryAt.IsZero() || time.Now().Before(j.retryAt))
}

// regroup follows carryOut. Its failures leave the dataset's own volumes in service. The lock is held.
func (j *joins) regroup(o order) {
	j.staged = nil
	j.unlisted = nil
	j.blockers = nil
	j.retryAt = time.Time{}
	if !j.dataset.loaded {
		return
	}
	var joining []string
	if j.dataset.serves && o.Phase == registry.DatasetPhase_DATASET_SERVING {
		joining = o.Joining
	}
	j.failed = errors.Join(j.releaseLinks(o, joining), j.eraseVolumes(o), j.inheritSnapshots(o))
	if len(joining) == 0 {
		j.refused = nil
	}
	for _, volume := range joining {
		if err := j.stage(volume); err != nil {
			j.refused = fmt.Errorf("volume %s: %w", volume, err)
		} else if j.linked(volume) && j.hasCopyOf(volume) {
			j.staged = append(j.staged, volume)
		} else {
			j.retryAt = time.Now().Add(stageEvery)
		}
	}
	if o.GetJoinsNow() && j.refused == nil && !j.retryAt.IsZero() { // a restart would not help a copy that fails
		j.blockers = j.usersOf(joining)
		j.retryAt = time.Now().Add(roundEvery)
	}
}

// usersOf returns the units of the running containers, by volume.
func (j *joins) usersOf(volumes []string) map[string][]unit.Name {
	users := map[string][]unit.Name{}
	for _, volume := range volumes {
		var inUse *inUseError
		if !errors.As(j.replicator.checkNoContainer(volume), &inUse) {
			continue
		}
		for _, name := range inUse.units {
			users[volume] = append(users[volume], unit.Name(name))
		}
	}
	return users
}

// stage copies a volume into the dataset, unless a container has it. Its link then leads nowhere, so
// both copies stay equal until the next order chooses one.
func (j *joins) stage(volume string) error {
	if j.linked(volume) || slices.Contains(j.next.Load().starting, volume) ||
		j.replicator.checkNoContainer(volume) != nil {
		return nil
	}
	p, err := j.replicator.openPool()
	if err != nil {
		return err
	}
	defer j.dataset.limit.liftLimit()()
	if err := j.links.bringInState(volume, p); err != nil || j.linked(volume) {
		return err
	}
	entry := j.replicator.store.Volumes().Entry(volume)
	dir := filepath.Join(j.live(), volume)
	_, err = os.Stat(entry)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && exists(dir): // it has joined before, and the registry was restored
		return j.replicator.relink(volume, &j.layout)
	case missing && j.dataset.order.Apart[volume] == "" && !exists(entry): // reported, but not made yet
		if err := os.MkdirAll(entry, 0o755); err != nil {
			return err
		}
	case err != nil:
		return errors.New("its data is not on this machine")
	case exists(dir): // from before it left this dataset
		if err := j.setAside(dir); err != nil {
			return err
		}
	}
	return j.links.bringIn(volume, p)
}

// releaseLinks ends the links into the dataset that the order does not call for. A volume that was
// staged gets its former place back.
func (j *joins) releaseLinks(o order, joining []string) error {
	entries, err := os.ReadDir(filepath.Dir(j.links.former("")))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		volume := e.Name()
		if !j.linked(volume) || slices.Contains(o.GetVolumes(), volume) {
			continue
		}
		switch owner := j.replicator.ownerOf(volume); {
		// A record that was restored from a backup may lack the volume.
		case (j.dataset.hasLive || o.isRestored()) && exists(filepath.Join(j.dataset.newestData(), volume)):
			j.unlisted = append(j.unlisted, volume)
		case slices.Contains(joining, volume) && exists(j.coming(volume)):
		case owner != nil:
			err = errors.Join(err, j.replicator.relink(volume, &owner.layout))
		case exists(j.links.former(volume)):
			err = errors.Join(err, j.links.returnPlain(volume))
		case o.Dataset != nil:
			err = errors.Join(err, j.links.unlink(volume))
		}
	}
	if err != nil || !j.dataset.serves {
		return err
	}
	copies, err := filepath.Glob(j.coming("*"))
	for _, path := range copies {
		if !j.linked(strings.TrimPrefix(filepath.Base(path), comingPrefix)) {
			// After a crash, a link that has changed may not be on the disk yet.
			if err := j.host.SyncFS(filepath.Dir(j.links.former(""))); err != nil {
				return err
			}
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

// eraseVolumes deletes the directories of volumes that were removed, or that another dataset has now.
func (j *joins) eraseVolumes(o order) error {
	for _, volume := range o.GetErased() {
		dir := filepath.Join(j.live(), volume)
		mayErase := j.dataset.serves && !slices.Contains(o.Volumes, volume) && filepath.Dir(dir) == j.live()
		if !mayErase || !exists(dir) {
			continue
		}
		if err := j.dataset.limit.despiteLimit(func() error { return j.eraseVolume(volume, dir) }); err != nil {
			return fmt.Errorf("remove volume %s: %w", volume, err)
		}
	}
	return nil
}

func (j *joins) eraseVolume(volume, dir string) error {
	if err := j.replicator.checkNoContainer(volume); err != nil && j.linked(volume) {
		return err
	}
	if err := errors.Join(os.RemoveAll(j.holdFile(volume)), os.RemoveAll(j.releaseFile(volume))); err != nil {
		return err
	}
	// A later volume of this name must not continue the series of backups.
	err := errors.Join(
		j.links.unlink(volume),
		j.host.WriteSync(j.live(), j.firstHistoryFile(), []byte(j.newHistory())),
		os.RemoveAll(j.historyFile(volume)),
	)
	if err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(dir), j.host.SyncFS(j.dir))
}

// reportJoins needs the lock.
func (j *joins) reportJoins(r *registry.DatasetReplica) {
	o := j.dataset.order
	if o.Dataset == nil || !j.dataset.loaded {
		return
	}
	r.Staged = j.staged
	r.Inherited = j.inherited
	for _, volume := range j.unlisted {
		if j.linked(volume) { // it may have been erased or taken since
			r.Unlisted = append(r.Unlisted, volume)
		}
	}
	if err := errors.Join(j.refused, j.failed); err != nil {
		r.JoinProblem = oneLine(err)
	}
	if len(o.Sources)+len(o.Erased) == 0 && !o.InElection() {
		return
	}
	for _, volume := range slices.Concat(o.Volumes, o.Erased) {
		if !exists(filepath.Join(j.dataset.newestData(), volume)) || o.isRestored() && j.hasLeft(volume) {
			r.Missing = append(r.Missing, volume)
		}
	}
}

// hasLeft says that a volume's name leads to a writable copy in another dataset.
func (j *joins) hasLeft(volume string) bool {
	target, pooled := j.replicator.store.Volumes().Pooled(volume)
	return pooled && !j.linked(volume) && exists(target)
}

// newestData is the writable copy, or else the newest snapshot.
func (k *disk) newestData() string {
	if k.hasLive {
		return k.live()
	}
	return k.path(k.newest())
}

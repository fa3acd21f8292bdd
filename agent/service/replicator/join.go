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

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// joinState is what a dataset has done about volumes that join or leave it. Package
// engine/controller/volume/regroup describes the steps.
type joinState struct {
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

func (j *joinState) isDone() bool {
	return j.failed == nil && (j.retryAt.IsZero() || time.Now().Before(j.retryAt))
}

const comingPrefix = ".adopting."

// coming is a volume's copy before it gets its name. It is whole once the link leads into the dataset.
func (k *disk) coming(volume string) string { return filepath.Join(k.live(), comingPrefix+volume) }

// former is a volume's plain directory after the link has taken its place.
func (d *dataset) former(volume string) string {
	return d.replicator.store.Volumes().Entry(".adopted." + volume)
}

// regroup follows carryOut. Its failures leave the dataset's own volumes in service. The lock is held.
func (d *dataset) regroup(o order) {
	j := &d.joins
	j.staged = nil
	j.unlisted = nil
	j.blockers = nil
	j.retryAt = time.Time{}
	if !d.loaded {
		return
	}
	var joining []string
	if d.serves && o.Phase == registry.DatasetPhase_DATASET_SERVING {
		joining = o.Joining
	}
	j.failed = errors.Join(d.releaseLinks(o, joining), d.eraseVolumes(o), d.inheritSnapshots(o))
	if len(joining) == 0 {
		j.refused = nil
	}
	for _, volume := range joining {
		if err := d.stage(volume); err != nil {
			j.refused = fmt.Errorf("volume %s: %w", volume, err)
		} else if d.linked(volume) && d.hasCopyOf(volume) {
			j.staged = append(j.staged, volume)
		} else {
			j.retryAt = time.Now().Add(stageEvery)
		}
	}
	if o.GetJoinsNow() && j.refused == nil && !j.retryAt.IsZero() { // a restart would not help a copy that fails
		j.blockers = d.usersOf(joining)
		j.retryAt = time.Now().Add(roundEvery)
	}
}

// usersOf returns the units of the running containers, by volume.
func (d *dataset) usersOf(volumes []string) map[string][]unit.Name {
	users := map[string][]unit.Name{}
	for _, volume := range volumes {
		var inUse *inUseError
		if !errors.As(d.replicator.checkNoContainer(volume), &inUse) {
			continue
		}
		for _, name := range inUse.units {
			users[volume] = append(users[volume], unit.Name(name))
		}
	}
	return users
}

func (k *disk) hasCopyOf(volume string) bool {
	return exists(k.coming(volume)) || exists(filepath.Join(k.live(), volume))
}

// stage copies a volume into the dataset, unless a container has it. Its link then leads nowhere, so
// both copies stay equal until the next order chooses one.
func (d *dataset) stage(volume string) error {
	if d.linked(volume) || slices.Contains(d.next.Load().starting, volume) ||
		d.replicator.checkNoContainer(volume) != nil {
		return nil
	}
	p, err := d.replicator.openPool()
	if err != nil {
		return err
	}
	defer d.liftLimit()()
	if err := d.bringInState(volume, p); err != nil || d.linked(volume) {
		return err
	}
	entry := d.replicator.store.Volumes().Entry(volume)
	dir := filepath.Join(d.live(), volume)
	_, err = os.Stat(entry)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && exists(dir): // it has joined before, and the registry was restored
		return d.replicator.relink(volume, d)
	case missing && d.order.Apart[volume] == "" && !exists(entry): // reported, but not made yet
		if err := os.MkdirAll(entry, 0o755); err != nil {
			return err
		}
	case err != nil:
		return errors.New("its data is not on this machine")
	case exists(dir): // from before it left this dataset
		if err := d.setAside(dir); err != nil {
			return err
		}
	}
	return d.bringIn(volume, p)
}

// releaseLinks ends the links into the dataset that the order does not call for. A volume that was
// staged gets its former place back.
func (d *dataset) releaseLinks(o order, joining []string) error {
	entries, err := os.ReadDir(filepath.Dir(d.former("")))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		volume := e.Name()
		if !d.linked(volume) || slices.Contains(o.GetVolumes(), volume) {
			continue
		}
		switch owner := d.replicator.ownerOf(volume); {
		case (d.hasLive || o.isRestored()) && exists(filepath.Join(d.newestData(), volume)): // a restored record may lack it
			d.joins.unlisted = append(d.joins.unlisted, volume)
		case slices.Contains(joining, volume) && exists(d.coming(volume)):
		case owner != nil:
			err = errors.Join(err, d.replicator.relink(volume, owner))
		case exists(d.former(volume)):
			err = errors.Join(err, d.returnPlain(volume))
		case o.Dataset != nil:
			err = errors.Join(err, d.unlink(volume))
		}
	}
	if err != nil || !d.serves {
		return err
	}
	copies, err := filepath.Glob(d.coming("*"))
	for _, path := range copies {
		if !d.linked(strings.TrimPrefix(filepath.Base(path), comingPrefix)) {
			// After a crash, a link that has changed may not be on the disk yet.
			if err := d.host.SyncFS(filepath.Dir(d.former(""))); err != nil {
				return err
			}
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

func (d *dataset) returnPlain(volume string) error {
	entry := d.replicator.store.Volumes().Entry(volume)
	if err := unix.Renameat2(unix.AT_FDCWD, d.former(volume), unix.AT_FDCWD, entry, unix.RENAME_EXCHANGE); err != nil {
		return fmt.Errorf("give volume %s its directory back: %w", volume, err)
	}
	return errors.Join(os.Remove(d.former(volume)), d.host.SyncFS(filepath.Dir(entry)))
}

// eraseVolumes deletes the directories of volumes that were removed, or that another dataset has now.
func (d *dataset) eraseVolumes(o order) error {
	for _, volume := range o.GetErased() {
		dir := filepath.Join(d.live(), volume)
		if !d.serves || slices.Contains(o.Volumes, volume) || filepath.Dir(dir) != d.live() || !exists(dir) {
			continue
		}
		if err := d.despiteLimit(func() error { return d.eraseVolume(volume, dir) }); err != nil {
			return fmt.Errorf("remove volume %s: %w", volume, err)
		}
	}
	return nil
}

func (d *dataset) eraseVolume(volume, dir string) error {
	if err := d.replicator.checkNoContainer(volume); err != nil && d.linked(volume) {
		return err
	}
	if err := errors.Join(os.RemoveAll(d.holdFile(volume)), os.RemoveAll(d.releaseFile(volume))); err != nil {
		return err
	}
	// A later volume of this name must not continue the series of backups.
	if err := errors.Join(d.unlink(volume), d.host.WriteSync(d.live(), d.firstHistoryFile(), []byte(d.newHistory())), os.RemoveAll(d.historyFile(volume))); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(dir), d.host.SyncFS(d.dir))
}

// reportJoins needs the lock.
func (d *dataset) reportJoins(r *registry.DatasetReplica) {
	o, j := d.order, d.joins
	if o.Dataset == nil || !d.loaded {
		return
	}
	r.Staged, r.Inherited = j.staged, j.inherited
	for _, volume := range j.unlisted {
		if d.linked(volume) { // it may have been erased or taken since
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
		if !exists(filepath.Join(d.newestData(), volume)) || o.isRestored() && d.hasLeft(volume) {
			r.Missing = append(r.Missing, volume)
		}
	}
}

// hasLeft says that a volume's name leads to a writable copy in another dataset.
func (d *dataset) hasLeft(volume string) bool {
	target, pooled := d.replicator.store.Volumes().Pooled(volume)
	return pooled && !d.linked(volume) && exists(target)
}

// newestData is the writable copy, or else the newest snapshot.
func (k *disk) newestData() string {
	if k.hasLive {
		return k.live()
	}
	return k.path(k.newest())
}

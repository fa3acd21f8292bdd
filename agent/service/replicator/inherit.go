package replicator

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// fetch gives a new primary a volume that had joined after its newest snapshot, from its copy of the
// volume's former dataset. An operator has accepted that this is of another instant, or missing.
func (d *dataset) fetch(volume string) error {
	source := d.replicator.find(d.order.Sources[volume])
	whole := exists(filepath.Join(d.live(), volume)) || d.linked(volume) && exists(d.coming(volume))
	if source == nil || whole {
		return nil
	}
	if err := d.replicator.checkNoContainer(volume); err != nil {
		return err
	}
	if !source.mu.TryLock() { // it may be waiting for this dataset's lock
		return errors.New("its former copy is busy")
	}
	defer source.mu.Unlock()
	if err := source.load(); err != nil {
		return err
	}
	from, part := filepath.Join(source.newestData(), volume), d.coming(".part")
	if !exists(from) {
		return nil
	}
	if err := errors.Join(d.replicator.relink(volume, source), os.RemoveAll(part), os.RemoveAll(d.coming(volume))); err != nil {
		return err
	}
	if err := d.copyFromDataset(from, part); err != nil {
		return err
	}
	return errors.Join(os.Rename(part, filepath.Join(d.live(), volume)), d.host.SyncFS(d.dir))
}

// copyFromDataset copies a volume with the name that its backups carry. The copy shares its blocks.
func (d *dataset) copyFromDataset(from, to string) error {
	if err := d.host.CopyTree(from, to); err != nil {
		return err
	}
	root, volume := filepath.Split(from)
	files := []string{d.historyFile(volume), d.firstHistoryFile()}
	if entries, _ := os.ReadDir(from); len(entries) == 0 { // see hasHadData
		files = files[:1]
	}
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(root, filepath.Base(file)))
		if err == nil {
			return errors.Join(d.host.WriteSync(d.live(), d.historyFile(volume), text), d.host.SyncFS(to))
		} else if !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return d.host.SyncFS(to)
}

// setAside deletes a directory of the writable copy that no record names, after a snapshot.
func (d *dataset) setAside(dir string) error {
	if _, err := d.addToHistory(history.BeforeRestore, ""); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

// inheritSnapshots takes over what this machine has of the past of volumes that have joined.
func (d *dataset) inheritSnapshots(o order) error {
	j := &d.joins
	j.inherited = slices.DeleteFunc(j.inherited, func(volume string) bool { return o.GetSources()[volume] == "" })
	for _, volume := range slices.Sorted(maps.Keys(o.GetSources())) {
		if o.Removed || slices.Contains(j.inherited, volume) {
			continue
		}
		source := &disk{host: d.host, dir: d.replicator.store.Path("pool", o.Sources[volume])}
		if err := errors.Join(d.inheritHistory(source, volume), d.inheritKept(source, volume)); err != nil {
			return fmt.Errorf("take over the snapshots of volume %s: %w", volume, err)
		}
		j.inherited = append(j.inherited, volume)
	}
	return nil
}

func (d *dataset) inheritHistory(source *disk, volume string) error {
	all, err := source.readHistory()
	for _, s := range all {
		from := source.historyPath(s)
		// Datasets take their periodic snapshots at the same moment.
		for d.isNameTaken(s, volume) {
			s.Taken = s.Taken.Add(time.Millisecond)
		}
		err = errors.Join(err, d.inheritOne(from, d.historyPath(s), volume))
	}
	return err
}

// isNameTaken says that a snapshot's name belongs to one without the volume, or to a deleted one.
func (k *disk) isNameTaken(s history.Snapshot, volume string) bool {
	path := k.historyPath(s)
	return slices.Contains(k.ledger.Deleted, s.String()) || exists(path) && !exists(filepath.Join(path, volume))
}

func (d *dataset) inheritKept(source *disk, volume string) error {
	all, err := filepath.Glob(filepath.Join(source.keptDir(), "*"))
	last, lastErr := d.notYetKept(source)
	err = errors.Join(err, lastErr)
	for _, from := range append(all, last...) {
		to := filepath.Join(d.keptDir(), filepath.Base(from))
		err = errors.Join(err, d.inheritOne(from, to, volume))
		if exists(to) && !slices.Contains(d.kept, to) {
			d.kept = append(d.kept, to)
		}
	}
	return err
}

// notYetKept returns the snapshot, if any, that a source would set aside at its primary's next
// stream, which never comes after a merge. It needs no lock of the source.
func (d *dataset) notYetKept(source *disk) ([]string, error) {
	other, file := d.replicator.find(filepath.Base(source.dir)), filepath.Join(source.dir, stateFile)
	if other == nil || exists(source.live()) || !exists(file) {
		return nil, nil
	}
	text, readErr := os.ReadFile(file)
	state, decodeErr := registry.Decode[registry.DatasetReplica](registry.Record{Key: file, Value: text})
	paths, err := filepath.Glob(filepath.Join(source.snapshotDir(), "*"))
	last, arrivalErr := readArrival(source.dir)
	if err = errors.Join(readErr, decodeErr, arrivalErr, err); err != nil {
		return nil, err
	}
	var newest registry.SnapshotID
	for _, path := range paths {
		id := registry.ParseSnapshotID(filepath.Base(path))
		if !last.distrusts(id.String(), state) && id.Compare(newest) > 0 {
			newest = id
		}
	}
	if !protocol.IsBeyondOrigin(newest, state.Live, other.next.Load().GetOrigin()) {
		return nil, nil
	}
	return []string{source.path(newest)}, nil
}

func (d *dataset) inheritOne(from, to, volume string) error {
	if exists(to) || !exists(filepath.Join(from, volume)) {
		return nil
	}
	if err := errors.Join(d.save(d.state), os.MkdirAll(filepath.Dir(to), 0o700)); err != nil {
		return err
	}
	d.ledger.version++
	if !d.hasLive && filepath.Dir(to) == d.historyDir() { // the volume's present data arrives anew
		d.ledger.Unshared = append(d.ledger.Unshared, filepath.Base(to))
	}
	return d.host.Snapshot(from, to)
}

// expired counts the snapshots of each volume: those from before a merge have only some volumes.
func (d *dataset) expired(all []history.Snapshot, now time.Time, primary bool) []history.Snapshot {
	expired := history.Expired(all, now, primary)
	for _, volume := range d.order.GetVolumes() {
		own := slices.DeleteFunc(slices.Clone(all), func(s history.Snapshot) bool { return !exists(filepath.Join(d.historyPath(s), volume)) })
		old := history.Expired(own, now, primary)
		expired = slices.DeleteFunc(expired, func(s history.Snapshot) bool { return slices.Contains(own, s) && !slices.Contains(old, s) })
	}
	return expired
}

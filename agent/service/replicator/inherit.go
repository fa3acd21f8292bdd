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

// setAside deletes a directory of the writable copy that no record names, after a snapshot.
func (j *joins) setAside(dir string) error {
	if _, err := j.historyStore.addToHistory(history.BeforeRestore, ""); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

// inheritSnapshots takes over what this machine has of the past of volumes that have joined.
func (j *joins) inheritSnapshots(o order) error {
	j.inherited = slices.DeleteFunc(j.inherited, func(volume string) bool { return o.GetSources()[volume] == "" })
	for _, volume := range slices.Sorted(maps.Keys(o.GetSources())) {
		if o.Removed || slices.Contains(j.inherited, volume) {
			continue
		}
		source := &layout{host: j.host, dir: j.replicator.store.Path("pool", o.Sources[volume])}
		if err := errors.Join(j.inheritHistory(source, volume), j.inheritKept(source, volume)); err != nil {
			return fmt.Errorf("take over the snapshots of volume %s: %w", volume, err)
		}
		j.inherited = append(j.inherited, volume)
	}
	return nil
}

func (j *joins) inheritHistory(source *layout, volume string) error {
	all, err := source.readHistory()
	for _, s := range all {
		from := source.historyPath(s)
		// Datasets take their periodic snapshots at the same moment.
		for j.historyStore.isNameTaken(s, volume) {
			s.Taken = s.Taken.Add(time.Millisecond)
		}
		err = errors.Join(err, j.inheritOne(from, j.historyPath(s), volume))
	}
	return err
}

func (j *joins) inheritKept(source *layout, volume string) error {
	all, err := filepath.Glob(filepath.Join(source.keptDir(), "*"))
	last, lastErr := j.notYetKept(source)
	err = errors.Join(err, lastErr)
	for _, from := range append(all, last...) {
		to := filepath.Join(j.keptDir(), filepath.Base(from))
		err = errors.Join(err, j.inheritOne(from, to, volume))
		if exists(to) && !slices.Contains(j.dataset.kept, to) {
			j.dataset.kept = append(j.dataset.kept, to)
		}
	}
	return err
}

// notYetKept returns the snapshot, if any, that a source would set aside at its primary's next
// stream, which never comes after a merge. It needs no lock of the source.
func (j *joins) notYetKept(source *layout) ([]string, error) {
	other := j.replicator.find(filepath.Base(source.dir))
	file := filepath.Join(source.dir, stateFile)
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

func (j *joins) inheritOne(from, to, volume string) error {
	if exists(to) || !exists(filepath.Join(from, volume)) {
		return nil
	}
	if err := errors.Join(j.dataset.save(j.dataset.state), os.MkdirAll(filepath.Dir(to), 0o700)); err != nil {
		return err
	}
	j.historyStore.ledger.version++
	if !j.dataset.hasLive && filepath.Dir(to) == j.historyDir() { // the volume's present data arrives anew
		j.historyStore.ledger.Unshared = append(j.historyStore.ledger.Unshared, filepath.Base(to))
	}
	return j.host.Snapshot(from, to)
}

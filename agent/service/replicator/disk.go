package replicator

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	migratedataset "github.com/clusterd/clusterd/agent/migrate/dataset"
	"github.com/clusterd/clusterd/registry"
)

const stateFile = "state"

// disk is the replicated data in a dataset's directory: the stored term, the writable replica and the
// snapshots of rounds. The dataset's lock guards it.
type disk struct {
	layout
	loaded bool
	// state has the volumes and terms of a report. Its Live is the last term in which this machine
	// was the primary. Its BehindMs is the report's. For its Newest and CurrentUnixMs, see [arrival].
	state     *registry.DatasetReplica
	arrival   arrival
	leftOut   leftOut
	hasLive   bool
	snapshots []registry.SnapshotID // complete ones, the oldest first
	kept      []string              // their paths

	historyStore *historyStore
}

// load reads the directory, once.
func (k *disk) load() error {
	if k.loaded {
		return nil
	}
	hasState, err := k.readState()
	if err == nil {
		k.state, err = migratedataset.Convert(k.host, k.dir, k.state)
	}
	if err == nil {
		err = k.loadArrival()
	}
	if err != nil {
		return err
	}
	k.historyStore.loadLedger()
	k.hasLive = exists(k.live())
	if k.hasLive {
		if err := k.host.CountReplayedWrites(k.live()); err != nil {
			return err
		}
	}
	if k.kept, err = filepath.Glob(filepath.Join(k.keptDir(), "*")); err != nil {
		return err
	}
	if err = k.scan(); err == nil && !hasState {
		k.rebuildState()
	}
	k.loaded = err == nil
	return err
}

// scan lists the snapshots, and deletes what an interrupted stream has left.
func (k *disk) scan() error {
	found, err := os.ReadDir(k.snapshotDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var whole []registry.SnapshotID
	for _, e := range found {
		id, path := registry.ParseSnapshotID(e.Name()), filepath.Join(k.snapshotDir(), e.Name())
		info, err := k.host.Stat(path)
		isWhole := err == nil && info.ReadOnly && !k.arrival.distrusts(e.Name(), k.state)
		if isWhole && id.String() == e.Name() {
			whole = append(whole, id)
		} else if err != nil && id.String() == e.Name() {
			return err
		} else if k.host.Delete(path) != nil {
			if err := os.RemoveAll(path); err != nil {
				return err
			}
		}
	}
	slices.SortFunc(whole, registry.SnapshotID.Compare)
	k.snapshots = whole
	return nil
}

// createLive makes the writable copy of a new dataset. After an error, it can be called again.
func (k *disk) createLive() error {
	if !exists(k.live()) {
		if err := k.host.Create(k.live()); err != nil {
			return err
		}
	}
	return k.host.WriteSync(k.live(), k.firstHistoryFile(), []byte(k.newHistory()))
}

// save makes a state durable.
func (k *disk) save(next *registry.DatasetReplica) error {
	file := filepath.Join(k.dir, stateFile)
	if proto.Equal(next, k.state) && exists(file) {
		return nil
	}
	if err := os.MkdirAll(k.snapshotDir(), 0o700); err != nil {
		return err
	}
	if err := k.host.WriteSync(k.dir, file, registry.Encode(next)); err != nil {
		return err
	}
	k.state = next
	return nil
}

func (k *disk) newest() (id registry.SnapshotID) {
	if n := len(k.snapshots); n > 0 {
		return k.snapshots[n-1]
	}
	return id
}

// changed says whether the writable copy differs from the newest snapshot, or may.
func (k *disk) changed() bool {
	now, err := k.host.Stat(k.live())
	if l := &k.leftOut; len(l.long) > 0 {
		return err != nil || l.short != k.newest() || now.Changed != l.shortOf
	}
	then, missing := k.host.Stat(k.path(k.newest()))
	return err != nil || missing != nil || len(k.snapshots) == 0 || now.Changed != then.Changed
}

// snapshot takes the next snapshot of the writable copy.
func (k *disk) snapshot() (registry.SnapshotID, error) {
	live, err := k.host.Stat(k.live()) // its transaction keeps the sequence rising after deleteSnapshots
	if err != nil {
		return registry.SnapshotID{}, err
	}
	id := registry.SnapshotID{Epoch: k.state.Live.GetEpoch(), Count: k.state.Live.GetCount(), Sequence: max(k.newest().Sequence+1, live.Changed), Nonce: uint32(k.random())}
	if err := k.snapshotToSend(id, live); err != nil {
		return registry.SnapshotID{}, err
	}
	k.snapshots = append(k.snapshots, id)
	return id, nil
}

// prune deletes the snapshots that are neither the newest nor needed.
func (k *disk) prune(needed []registry.SnapshotID) error {
	var rest []registry.SnapshotID
	var paths []string
	for _, id := range k.snapshots {
		if id == k.newest() || slices.Contains(needed, id) || k.historyStore.isPinned(k.path(id)) {
			rest = append(rest, id)
		} else {
			paths = append(paths, k.path(id))
		}
	}
	k.snapshots = rest // those that remain after an error are found again at the next start
	return k.host.Delete(paths...)
}

// deleteSnapshots is for a primary without standbys, where they would only hold on to old data.
func (k *disk) deleteSnapshots() error {
	var unwritten error
	if len(k.snapshots) > 0 { // a former standby may return with one of them
		unwritten = k.writeLine(k.line())
	}
	var paths []string
	for _, id := range k.snapshots {
		paths = append(paths, k.path(id))
	}
	k.snapshots = nil
	return errors.Join(unwritten, k.host.Delete(paths...))
}

// keep sets a snapshot aside for a person to look at.
func (k *disk) keep(id registry.SnapshotID) error {
	path := filepath.Join(k.keptDir(), id.String())
	if id == (registry.SnapshotID{}) || exists(path) {
		return nil
	}
	if err := os.MkdirAll(k.keptDir(), 0o700); err != nil {
		return err
	}
	if err := k.host.Snapshot(k.path(id), path); err != nil {
		return err
	}
	k.kept = append(k.kept, path)
	return nil
}

// keptNow returns the kept snapshots that nobody has deleted.
func (k *disk) keptNow() []string {
	k.kept = slices.DeleteFunc(k.kept, func(path string) bool { return !exists(path) })
	return slices.Clone(k.kept)
}

// erase deletes all snapshots, and with keptToo the kept ones and the history. Afterwards the state is rest.
func (k *disk) erase(keptToo bool, rest *registry.DatasetReplica) error {
	paths, err := filepath.Glob(filepath.Join(k.snapshotDir(), "*"))
	if keptToo {
		paths = append(paths, k.keptNow()...)
		err = errors.Join(err, k.historyStore.eraseHistory())
	}
	if err = errors.Join(err, k.historyStore.clearIncoming(), k.host.Delete(paths...)); err != nil {
		return errors.Join(err, k.scan())
	}
	if err := k.forgetArrival(); err != nil {
		return errors.Join(err, k.scan())
	}
	k.historyStore.ledger.Damage, k.historyStore.ledger.Complete = "", false
	k.historyStore.saveLedger()
	if k.snapshots = nil; len(k.keptNow()) > 0 || k.hasHistory() {
		return k.save(rest)
	}
	k.state = rest
	if !exists(k.dir) {
		return nil
	}
	return errors.Join(os.RemoveAll(k.dir), k.syncPool())
}

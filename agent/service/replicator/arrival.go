package replicator

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// arrival is what a standby stores in each round. It is the name of an empty file, because btrfs
// commits a new name together with the round's snapshot, while a file's content needs flushes of its own.
type arrival struct {
	currentUnixMs int64  // when the last snapshot that arrived whole was current
	incomplete    string // the snapshot that must not be trusted after a crash
	file          string // empty: there is none yet
}

func arrivalDir(dataset string) string { return filepath.Join(dataset, "arrival") }

func readArrival(dataset string) (arrival, error) {
	found, err := os.ReadDir(arrivalDir(dataset))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return arrival{}, err
	}
	for _, entry := range found {
		current, incomplete, isCut := strings.Cut(entry.Name(), "_")
		if ms, err := strconv.ParseInt(current, 10, 64); err == nil && isCut {
			return arrival{ms, incomplete, filepath.Join(arrivalDir(dataset), entry.Name())}, nil
		}
	}
	return arrival{}, nil
}

// seeArrival is the state's Newest while the arrival's mark counts.
const seeArrival = "arrival"

// distrusts says that a snapshot may lack data, although it is read-only: "btrfs receive" sets that
// flag before the data is on the disk.
func (a arrival) distrusts(snapshot string, state *registry.DatasetReplica) bool {
	return state.Newest == seeArrival && snapshot == a.incomplete
}

// loadArrival follows readState.
func (k *disk) loadArrival() (err error) {
	k.arrival, err = readArrival(k.dir)
	if err != nil {
		return err
	}
	k.state.CurrentUnixMs = max(k.state.CurrentUnixMs, k.arrival.currentUnixMs)
	if k.arrival.file == "" || k.arrival.incomplete != "" || exists(k.live()) {
		return nil
	}
	// The last process may have ended within markComplete, and the primary relies on what this one lists.
	// A writable copy was committed after that, and must be reported even if its pool has become read-only.
	return k.host.SyncDir(arrivalDir(k.dir))
}

// nameArrival does not wait for the disk. The name is durable at the latest with the next new snapshot.
func (k *disk) nameArrival(currentUnixMs int64, incomplete string) (err error) {
	file := filepath.Join(arrivalDir(k.dir), fmt.Sprint(currentUnixMs, "_", incomplete))
	if k.arrival.file != "" && exists(k.arrival.file) {
		err = os.Rename(k.arrival.file, file)
	} else if err = os.MkdirAll(arrivalDir(k.dir), 0o700); err == nil {
		err = os.WriteFile(file, nil, 0o600)
	}
	if err == nil {
		k.arrival.file = file
		k.arrival.currentUnixMs = currentUnixMs
	}
	return err
}

// markIncomplete precedes a snapshot's stream.
func (k *disk) markIncomplete(id registry.SnapshotID) error {
	if err := os.MkdirAll(k.snapshotDir(), 0o700); err != nil { // someone may delete it
		return err
	}
	k.arrival.incomplete = id.String()
	if err := k.nameArrival(k.arrival.currentUnixMs, id.String()); err != nil {
		return err
	}
	if k.state.Newest != seeArrival { // neither an outdated mark nor a deleted snapshot may come back
		if err := k.syncPool(); err != nil {
			return err
		}
	}
	next := proto.CloneOf(k.state)
	next.Newest = seeArrival
	return k.save(next) // most rounds change nothing
}

// markComplete makes the snapshot count, whose data must be on the disk. It stores when that was current.
func (k *disk) markComplete(currentAt time.Time) error {
	before := k.arrival
	err := k.storeComplete(currentAt)
	if err != nil { // scan will delete the snapshot, and the one before must not get its age
		k.arrival.currentUnixMs = before.currentUnixMs
		return errors.Join(err, k.nameArrival(before.currentUnixMs, before.incomplete))
	}
	return nil
}

func (k *disk) storeComplete(currentAt time.Time) error {
	if err := k.nameArrival(currentAt.UnixMilli(), ""); err != nil {
		return err
	}
	if err := k.host.SyncDir(arrivalDir(k.dir)); err != nil {
		return err
	}
	next := proto.CloneOf(k.state)
	next.Overdue = false
	next.SeenBoot = k.host.BootID
	next.CurrentUnixMs = min(next.CurrentUnixMs, currentAt.UnixMilli()) // loadArrival takes the later time
	if err := k.save(next); err != nil {                                // most rounds change none of these
		return err
	}
	k.state.CurrentUnixMs = currentAt.UnixMilli()
	k.arrival.incomplete = ""
	return nil
}

// forgetArrival is for a copy whose snapshots are gone.
func (k *disk) forgetArrival() error {
	if err := os.RemoveAll(arrivalDir(k.dir)); err != nil {
		return err
	}
	k.arrival = arrival{}
	return nil
}

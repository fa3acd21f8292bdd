package dataset

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// Disk makes changes in a pool durable.
type Disk interface {
	SyncDir(path string) error
	WriteSync(tempDir, name string, data []byte) error
}

// Convert brings a dataset's directory into the present form. It takes the state that is stored
// there, and returns the one that is stored afterwards. Nobody else may change the directory meanwhile.
//
// Up to 0.4, a standby named the snapshot that it was receiving in its state, as Newest. Today that
// name is part of the name of a file in the directory arrival, and Newest only says that this mark counts.
func Convert(disk Disk, dir string, state *registry.DatasetReplica) (*registry.DatasetReplica, error) {
	const seeArrival = "arrival"
	if state.Newest == "" || state.Newest == seeArrival {
		return state, nil
	}
	_, err := os.Lstat(filepath.Join(dir, "snapshots", state.Newest))
	if errors.Is(err, fs.ErrNotExist) {
		return state, nil // there is nothing to distrust, and a full pool must still open
	}
	// The mark comes first. Until the state is replaced, it doesn't count, and the step is still due.
	if err := markIncomplete(disk, dir, state.Newest); err != nil {
		return state, err
	}
	next := proto.CloneOf(state)
	next.Newest = seeArrival
	if err := disk.WriteSync(dir, filepath.Join(dir, "state"), registry.Encode(next)); err != nil {
		return state, err
	}
	return next, nil
}

// markIncomplete leaves one file named TIME_SNAPSHOT. If there is such a file already, it keeps its time.
func markIncomplete(disk Disk, dir, snapshot string) error {
	marks := filepath.Join(dir, "arrival")
	if err := os.MkdirAll(marks, 0o700); err != nil {
		return err
	}
	if err := nameMark(marks, snapshot); err != nil {
		return err
	}
	return errors.Join(disk.SyncDir(marks), disk.SyncDir(dir))
}

func nameMark(marks, snapshot string) error {
	found, err := os.ReadDir(marks)
	if err != nil {
		return err
	}
	for _, entry := range found {
		unixMs, _, isCut := strings.Cut(entry.Name(), "_")
		if _, err := strconv.ParseInt(unixMs, 10, 64); err == nil && isCut {
			return os.Rename(filepath.Join(marks, entry.Name()), filepath.Join(marks, unixMs+"_"+snapshot))
		}
	}
	return os.WriteFile(filepath.Join(marks, "0_"+snapshot), nil, 0o600)
}

package replicator

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// readState returns false if the file is missing or damaged. One of a later release is an error.
func (k *disk) readState() (found bool, err error) {
	k.state = &registry.DatasetReplica{}
	file := filepath.Join(k.dir, stateFile)
	text, err := os.ReadFile(file)
	var stored registry.DatasetReplica
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.EIO): // the latter is a wrong checksum
		return false, nil
	case err != nil:
		return false, err
	case proto.Unmarshal(text, &stored) != nil, stored.Version == 0:
		return false, nil
	}
	if _, err := registry.Decode[registry.DatasetReplica](registry.Record{Key: file, Value: text}); err != nil {
		return false, err
	}
	k.state = &stored
	return true, nil
}

// rebuildState takes the terms from the data. Without them, a writable copy would rank below its
// own snapshots, and its last writes would not be kept.
func (k *disk) rebuildState() {
	if k.hasLive || len(k.snapshots) > 0 {
		k.state.Term = k.line().Term()
	}
	if k.hasLive {
		k.state.Live = k.state.Term
	}
}

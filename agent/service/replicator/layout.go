package replicator

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// layout locates the files in a dataset's directory, which doc.go lists, and reads them. It has no state
// that changes, so its methods need no lock.
type layout struct {
	host *host.Host
	dir  string
}

func (k *layout) live() string { return filepath.Join(k.dir, "live") }

func (k *layout) snapshotDir() string { return filepath.Join(k.dir, "snapshots") }

func (k *layout) keptDir() string { return filepath.Join(k.dir, "kept") }

func (k *layout) path(id registry.SnapshotID) string {
	return filepath.Join(k.snapshotDir(), id.String())
}

func (k *layout) random() uint64 { return k.host.Random(filepath.Base(k.dir)) }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// syncPool is for deletions: btrfs commits a new snapshot at once, but not the end of one.
func (k *layout) syncPool() error { return k.host.SyncFS(filepath.Dir(k.dir)) }

// linked says whether a volume's name leads into this dataset.
func (k *layout) linked(volume string) bool {
	target, _ := k.host.Store.Volumes().Pooled(volume)
	return target == filepath.Join(k.live(), volume)
}

func (k *layout) isEmpty(volume string) bool {
	dir, err := os.Open(filepath.Join(k.live(), volume))
	if err != nil {
		return false
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

const comingPrefix = ".adopting."

// coming is a volume's copy before it gets its name. It is whole once the link leads into the dataset.
func (k *layout) coming(volume string) string { return filepath.Join(k.live(), comingPrefix+volume) }

func (k *layout) hasCopyOf(volume string) bool {
	return exists(k.coming(volume)) || exists(filepath.Join(k.live(), volume))
}

func (k *layout) historyDir() string { return filepath.Join(k.dir, "history") }

func (k *layout) historyPath(s history.Snapshot) string {
	return filepath.Join(k.historyDir(), s.String())
}

// readHistory returns the snapshots, the oldest first. It needs no lock.
func (k *layout) readHistory() (all []history.Snapshot, err error) {
	found, err := os.ReadDir(k.historyDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range found {
		if s, ok := history.Parse(e.Name()); ok {
			all = append(all, s)
		}
	}
	return all, err
}

// hasHistory is also true if that is not known.
func (k *layout) hasHistory() bool {
	all, err := k.readHistory()
	return len(all) > 0 || err != nil
}

// pathOf is where a snapshot of the history or a kept one is; empty: that is no name.
func (k *layout) pathOf(name string) string {
	if path, ok := history.Path(name); ok {
		return filepath.Join(k.dir, path)
	}
	return ""
}

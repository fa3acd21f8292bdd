package replicator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// readBackFile exists from a failure to unpack a backup until a backup of all volumes has been read
// back. It is replicated with the data, so that the next primary distrusts the repository too.
func (k *layout) readBackFile() string { return filepath.Join(k.live(), ".backup-read-back") }

// setReadBack only logs an error: the result of the restore or the backup stands.
func (b *backups) setReadBack(needed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	err := b.dataset.checkWritable()
	if err == nil {
		err = b.limit.despiteLimit(func() error {
			if needed {
				return b.host.WriteSync(b.live(), b.readBackFile(), nil)
			}
			return os.Remove(b.readBackFile())
		})
	}
	if err != nil {
		b.replicator.log.Warn("need to read backups back not saved", "dataset", b.name, "needed", needed, "error", err)
	}
}

// unpack writes a backup to dir/VOLUME. restic checks each block against its hash.
func (b *backups) unpack(
	ctx context.Context, repo *restic.Repository, from volumecalls.Backup, dir string, progress func(bytes int64),
) error {
	target := filepath.Join(dir, ".unpacking") // the backup has the name of its own volume
	if err := repo.RestoreWithProgress(ctx, from.ID, target, progress); err != nil {
		if ctx.Err() == nil { // whatever the message: each version of restic has its own for damage
			b.setReadBack(true)
		}
		return fmt.Errorf("unpack backup %.8s of volume %s: %w; an earlier backup may be intact: clusterctl volume backups %[2]s", from.ID, from.Of, err)
	}
	if info, err := os.Lstat(filepath.Join(target, from.Of)); err != nil || !info.IsDir() {
		return fmt.Errorf("backup %.8s has no directory %s", from.ID, from.Of)
	}
	return errors.Join(os.Rename(filepath.Join(target, from.Of), filepath.Join(dir, from.Volume)), os.RemoveAll(target))
}

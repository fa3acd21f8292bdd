package replicator

import (
	"os"
	"path/filepath"
)

// readBackFile exists from a failure to unpack a backup until a backup of all volumes has been read
// back. It is replicated with the data, so that the next primary distrusts the repository too.
func (k *disk) readBackFile() string { return filepath.Join(k.live(), ".backup-read-back") }

// setReadBack only logs an error: the result of the restore or the backup stands.
func (d *dataset) setReadBack(needed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.checkWritable()
	if err == nil {
		err = d.despiteLimit(func() error {
			if needed {
				return d.host.WriteSync(d.live(), d.readBackFile(), nil)
			}
			return os.Remove(d.readBackFile())
		})
	}
	if err != nil {
		d.replicator.log.Warn("need to read backups back not saved", "dataset", d.name, "needed", needed, "error", err)
	}
}

package store

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// PoolDir is where the machine's pool is mounted. A replicated volume is a symbolic link to a
// directory in it. On a standby, or before the pool is mounted, the link leads nowhere, so that no
// container starts with an empty volume instead.
func (vs Volumes) PoolDir() string { return vs.dir.Path("pool") }

// Pooled returns where the link of a replicated volume leads; false for other volumes.
func (vs Volumes) Pooled(name string) (string, bool) {
	target, err := os.Readlink(vs.Entry(name))
	return target, err == nil && strings.HasPrefix(target, vs.PoolDir()+"/")
}

// standsBy returns an error if a volume is replicated, and this machine has no writable copy.
func (vs Volumes) standsBy(name string) error {
	if dir, pooled := vs.Pooled(name); pooled {
		if _, err := os.Stat(dir); err != nil {
			return fmt.Errorf("use volume %s: it is replicated, and this machine does not hold it; see clusterctl volume list", name)
		}
	}
	return nil
}

// isNewInPool says that a replicated volume is as the pool has made it: empty, and root's.
func (vs Volumes) isNewInPool(name string) bool {
	dir, pooled := vs.Pooled(name)
	var st unix.Stat_t
	if !pooled || unix.Stat(dir, &st) != nil || st.Uid != 0 || st.Gid != 0 {
		return false
	}
	entries, err := os.ReadDir(dir)
	return err == nil && len(entries) == 0
}

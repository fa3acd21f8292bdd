package convert

import (
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// mountOwned takes care of files that only their owner may read, since files travel as root's. It
// mounts a single one as a secret, which keeps its owner, and says whether it has done so.
func (m mounter) mountOwned(at compose.Place, name string, v types.ServiceVolumeConfig) bool {
	d := m.p.paths[name]
	var closed []string
	for _, f := range d.Files {
		if f.Mode&0o004 != 0 {
			continue
		}
		info, err := os.Stat(filepath.Join(m.p.Dir, name, f.Path))
		if err != nil {
			continue // it was read a moment ago
		}
		owner := info.Sys().(*syscall.Stat_t)
		fitsSecret := d.IsFile && len(f.Content) > 0 && f.Mode&0o111 == 0
		switch {
		case owner.Uid == 0 && owner.Gid == 0:
		case fitsSecret:
			mode := types.FileMode(f.Mode)
			use := types.FileReferenceConfig{Target: v.Target, UID: strconv.Itoa(int(owner.Uid)), GID: strconv.Itoa(int(owner.Gid)), Mode: &mode}
			m.secretFile(at, m.p.secret(at, "path."+paths.Slug(name), f.Content), use)
			return true
		case len(closed) < 3:
			closed = append(closed, paths.Shown(path.Join(name, f.Path)))
		}
	}
	if len(closed) > 0 && m.User == "" { // with a user, the check of the unit says this
		m.p.warn(at, "its files arrive as root's, so another user of the image can't read those like "+strings.Join(closed, ", "),
			"allow it with chmod -R o+rX, or put the path into Volumes of x-cluster, which keeps owners")
	}
	return false
}

package convert

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// checkSeedOwner warns if the service's user can't write to a path that is about to become a volume.
// The volume keeps the path's owner, which Docker Desktop hides from containers.
func (m mounter) checkSeedOwner(at compose.Place, name string, v types.ServiceVolumeConfig) {
	user, _, _ := strings.Cut(m.User, ":")
	mayBeRoot := slices.Contains([]string{"", "0", "root"}, user)
	if mayBeRoot || v.ReadOnly || slices.Contains(m.p.request.Volumes, m.p.paths[name].Volume) {
		return
	}
	shown := paths.Shown(name)
	info, err := os.Stat(m.p.Abs(name))
	if err != nil { // package paths has reported any other cause
		m.p.warn(at, shown+" does not exist, so it will belong to root, and the user "+user+" can't write to it",
			"before the first apply, create it here with that owner")
		return
	}
	stat := info.Sys().(*syscall.Stat_t)
	if (ownership{stat.Uid, stat.Gid, info.Mode()}).deniesWrites(m.User, m.GroupAdd) {
		m.p.warn(at, fmt.Sprintf("%s keeps its owner %d:%d in the volume, so the user %s can't write to it", shown, stat.Uid, stat.Gid, user),
			"before the first apply, give it that user's ID with chown -R, or mount it with :ro")
	}
}

// ownership is what decides who may write to a file.
type ownership struct {
	uid, gid uint32
	mode     fs.FileMode
}

// deniesWrites takes the values of user and group_add. Only the image knows the IDs behind names, and a
// user's default groups. So in doubt the result is false, but no user is taken to have an ID of macOS.
func (o ownership) deniesWrites(userAndGroup string, groups []string) bool {
	const (
		firstMacUser = 501
		lastMacUser  = 599
		macStaff     = 20
	)
	user, group, _ := strings.Cut(userAndGroup, ":")
	mayBe := func(name string, id uint32, isForeign bool) bool {
		if number, err := strconv.ParseUint(name, 10, 32); err == nil {
			return uint32(number) == id
		}
		return !isForeign
	}
	mayBeGroup := func(name string) bool { return mayBe(name, o.gid, o.gid == macStaff) }
	isMacUser := firstMacUser <= o.uid && o.uid <= lastMacUser
	switch {
	case mayBe(user, o.uid, o.uid == 0 || isMacUser):
		return o.mode&0o200 == 0
	case mayBeGroup(group), slices.ContainsFunc(groups, mayBeGroup):
		return o.mode&0o022 == 0
	}
	return o.mode&0o002 == 0
}

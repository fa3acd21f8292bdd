package runtime

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/cgroup"
	"github.com/clusterd/clusterd/agent/runtime/store"
)

// runsInit says whether the container's program gets cgroups of its own to manage, as
// systemd wants. They are cgroup v2's, whatever the machine's limits are in: there
// is one such tree, and any process with a cgroup namespace may mount it.
func (p *Plan) runsInit(host Host) bool {
	return p.Spec.Boots && host.Root && p.UserNS && !p.Spec.HostCgroupNS
}

// delegate gives the container's group of cgroup v2 to its root.
type delegate struct{}

func (delegate) String() string {
	return "give its group of cgroup v2 to the container's root, to make groups in"
}

// delegated are the files that systemd gives away with Delegate=, too.
var delegated = [...]string{"", "/cgroup.procs", "/cgroup.threads", "/cgroup.subtree_control"}

func (delegate) do(pid, root int) error {
	group, err := cgroup.Unified(strconv.Itoa(pid))
	if err != nil {
		return fmt.Errorf("let it make cgroups, as an init such as systemd wants: %w", err)
	}
	for _, file := range delegated {
		if err := os.Chown(group+file, root, root); err != nil {
			return fmt.Errorf("let it make cgroups: %w", err)
		}
	}
	return nil
}

// removeSubgroups removes the groups that an init has left in the cgroup it shares with
// us: those that belong to its container's ids. In a unit systemd does that.
func (delegate) removeSubgroups(ids uint32) {
	group, err := cgroup.Unified("self")
	if err != nil {
		return
	}
	var below []string
	filepath.WalkDir(group, func(dir string, e fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil && e.IsDir() && dir != group && unix.Lstat(dir, &st) == nil && st.Uid-ids < store.IDsPerContainer {
			below = append(below, dir)
		}
		return nil
	})
	for _, dir := range slices.Backward(below) {
		os.Remove(dir)
	}
	for _, file := range delegated {
		os.Chown(group+file, 0, 0)
	}
}

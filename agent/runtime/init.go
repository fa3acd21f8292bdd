package runtime

import (
	"fmt"
	"golang.org/x/sys/unix"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/agent/runtime/cgroup"
	"github.com/clusterd/clusterd/agent/runtime/rawcall"
	"github.com/clusterd/clusterd/agent/runtime/store"
)

// makeInit makes the first process's program, a file in memory that nobody can change
// from then on.
type makeInit struct{ Hold bool }

func (s makeInit) String() string {
	if s.Hold {
		return "make a program of our own, that waits, in sealed memory"
	}
	return "make init, a program of our own, in sealed memory"
}

func (s makeInit) compile(b *builder, in *inputs) {
	const (
		sealable = unix.MFD_CLOEXEC | unix.MFD_ALLOW_SEALING
		seals    = unix.F_SEAL_SEAL | unix.F_SEAL_SHRINK | unix.F_SEAL_GROW | unix.F_SEAL_WRITE
	)
	file, c := rawcall.InitFile(), b.Cell("init")
	if s.Hold {
		file = rawcall.HoldFile()
	}
	ask := b.CallInto(c, "make init", unix.SYS_MEMFD_CREATE, "init", sealable|unix.MFD_EXEC)
	ask.Flags, ask.Skip = rawcall.Ignore, 1 // before Linux 6.3 there is no such flag, and no need for it
	b.CallInto(c, "make init", unix.SYS_MEMFD_CREATE, "init", sealable)
	b.Call("write init", unix.SYS_WRITE, c, b.Bytes(file), len(file))
	b.Call("seal init", unix.SYS_FCNTL, c, unix.F_ADD_SEALS, seals)
}

// initName is what the first process is called, when it is init.
func (p *Plan) initName() string {
	switch {
	case p.Spec.Hold:
		return podArg
	case !p.Spec.Init:
		return ""
	case p.HandOver:
		return rawcall.UnitInit
	}
	return rawcall.Init
}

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

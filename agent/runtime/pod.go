package runtime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/store"
)

// A pod is a container without an image, whose only process holds the network, the
// memory to share and the host name, and waits. Others join these. The others must be able
// to read what one writes into that memory, or into a volume, so all have the same range
// of ids, each in a user namespace of its own. Only one with a volume that can't map ids
// has the machine's ids. The pod's own process has all ids, so that such a container can
// write into the memory, too.

// podArg is what the process of a pod is called.
const podArg = "pod"

// sharesIPC says whether memory and queues are another container's.
func (s *Spec) sharesIPC() bool { return strings.HasPrefix(s.IPC, ofContainer) }

// ShareMemory looks up the container whose memory s.IPC names as container:NAME, and
// takes its ids. For others it does nothing.
func (d *Dir) ShareMemory(s *Spec) error {
	name, ok := strings.CutPrefix(s.IPC, ofContainer)
	if !ok {
		return nil
	}
	c, err := d.Get(name)
	if err != nil {
		return fmt.Errorf("--ipc=%s: %w", s.IPC, err)
	}
	switch {
	case !Root():
		return fmt.Errorf("--ipc=%s: needs root; leave it out", s.IPC)
	case !c.Running():
		return fmt.Errorf("--ipc=%s: container %s is not running; start it first", s.IPC, c.Name)
	case s.HostIDs && !c.Details.HostIDs:
		return fmt.Errorf("--userns=host: container %s has ids of its own, and this one must have the same; leave --userns out", c.Name)
	}
	s.HostIDs = c.Details.HostIDs
	s.IPC, s.with = ofContainer+c.Name, &shared{name: c.Name, live: *c.Live, anyIDs: mapsAllIDs(c.Live.PID)}
	return nil
}

// HoldingRoot returns the root of containers that have no program: a directory with
// nothing but mount points.
func (d *Dir) HoldingRoot() (string, error) {
	dir := d.Path("pod")
	err := os.MkdirAll(filepath.Join(dir, "etc"), 0o755)
	for _, file := range store.EtcFiles {
		if err != nil {
			break
		}
		var f *os.File
		if f, err = os.OpenFile(filepath.Join(dir, "etc", file), os.O_CREATE|os.O_RDONLY, 0o644); err == nil {
			f.Close()
		}
	}
	return dir, err
}

// sharedMounts are those of another container that come through the gate.
var sharedMounts = []string{"shm", "mqueue"}

// inPod carries f out where the child is to be born: with the memory, and in a pod the
// host name, of another container. The thread is locked.
func (l *launch) inPod(f func() error) error {
	s := l.plan.Spec
	if !s.sharesIPC() {
		return f()
	}
	gone := fmt.Errorf("--ipc=%s: it has just ended; start it first", s.IPC)
	pidfd, err := s.with.live.Open()
	if err != nil {
		return gone
	}
	defer unix.Close(pidfd)
	if err := l.cloneShared(s.with.live.PID); err != nil {
		return fmt.Errorf("--ipc=%s: %w", s.IPC, err)
	}
	flags := unix.CLONE_NEWIPC
	if s.Pod != "" {
		flags |= unix.CLONE_NEWUTS
	}
	back, err := openNamespaces(flags)
	if err != nil {
		return err
	}
	defer back.close()
	if err := unix.Setns(pidfd, flags); err != nil {
		if errors.Is(err, unix.ESRCH) {
			return gone
		}
		return fmt.Errorf("--ipc=%s: join it: %w", s.IPC, err)
	}
	return errors.Join(f(), back.enter())
}

// namespaces are descriptors of this thread's, by clone's flags.
type namespaces map[int]int

func openNamespaces(flags int) (namespaces, error) {
	all := namespaces{}
	for name, flag := range namespaceFlags {
		if flags&int(flag) == 0 {
			continue
		}
		fd, err := unix.Open("/proc/thread-self/ns/"+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			all.close()
			return nil, fmt.Errorf("open our own namespaces: %w", err)
		}
		all[int(flag)] = fd
	}
	return all, nil
}

func (n namespaces) enter() (err error) {
	for flag, fd := range n {
		if e := unix.Setns(fd, flag); e != nil {
			err = errors.Join(err, fmt.Errorf("come back to our own namespaces: %w", e))
		}
	}
	return err
}

func (n namespaces) close() {
	for _, fd := range n {
		unix.Close(fd)
	}
}

// cloneShared takes mounts of the other container's /dev/shm and /dev/mqueue. Only a
// thread in its mount namespace can do that.
func (l *launch) cloneShared(pid int) (err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked: the thread ends with this goroutine
		var mounts int
		if mounts, err = unix.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid), unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
			return
		}
		defer unix.Close(mounts)
		if err = unix.Unshare(unix.CLONE_FS); err == nil {
			err = unix.Setns(mounts, unix.CLONE_NEWNS)
		}
		for _, name := range sharedMounts {
			if err == nil {
				l.fds[name], err = cloneMount("/dev/" + name)
			}
		}
	}()
	<-done
	return err
}

// cloneMount clones the mount at a place of this thread's, to which no link leads.
func cloneMount(dir string) (int, error) {
	at, err := unix.Openat2(unix.AT_FDCWD, dir, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_MAGICLINKS})
	if err != nil {
		return -1, &os.PathError{Op: "open its", Path: dir, Err: err}
	}
	defer unix.Close(at)
	fd, err := unix.OpenTree(at, "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
	if err != nil {
		return -1, &os.PathError{Op: "take its", Path: dir, Err: err}
	}
	return fd, nil
}

package runtime

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Service is a process of the machine, not of a container, next to which something is to run.
type Service struct {
	PID int
	Env []string // the process's own

	user      string // uid:gid
	groups    []string
	caps      capSet // those it could get at most
	noGain    bool   // no_new_privs
	pidfd     int
	root, cwd int
	target    Target // for its cgroups
}

// InspectService finds out what is needed to run next to a process. The caller is root.
func InspectService(pid int) (*Service, error) {
	s := &Service{PID: pid, root: -1, cwd: -1}
	proc := "/proc/" + strconv.Itoa(pid)
	var err error
	if s.pidfd, err = unix.PidfdOpen(pid, 0); err != nil {
		return nil, fmt.Errorf("hold on to process %d: %w", pid, err)
	}
	if err := s.readStatus(proc + "/status"); err != nil {
		return nil, err
	}
	environ, err := kvfile.ReadFile(proc + "/environ")
	if err != nil {
		return nil, err
	}
	for entry := range strings.SplitSeq(string(environ), "\x00") {
		if name, value, ok := strings.Cut(entry, "="); ok && !firstOnly(name) {
			s.Env = SetEnv(s.Env, name, value)
		}
	}
	if s.root, err = unix.Open(proc+"/root", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err != nil {
		return nil, fmt.Errorf("open its root: %w", err)
	}
	if s.cwd, err = unix.Open(proc+"/cwd", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err != nil {
		return nil, fmt.Errorf("open its working directory: %w", err)
	}
	if err := s.target.readCgroups(proc); err != nil {
		return nil, err
	}
	return s, unix.PidfdSendSignal(s.pidfd, 0, nil, 0) // confirms that all of it was about one process
}

func (s *Service) readStatus(file string) error {
	status, err := kvfile.ReadFile(file)
	if err != nil {
		return err
	}
	uid, gid := "", ""
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		f := strings.Fields(value)
		switch {
		case name == "Uid" && len(f) == 4:
			uid = f[1]
		case name == "Gid" && len(f) == 4:
			gid = f[1]
		case name == "Groups":
			s.groups = f
		case name == "CapBnd" && len(f) == 1:
			caps, err := strconv.ParseUint(f[0], 16, 64)
			if err != nil {
				return fmt.Errorf("read %s: %w", file, err)
			}
			s.caps = capSet(caps)
		case name == "NoNewPrivs":
			s.noGain = strings.TrimSpace(value) == "1"
		}
	}
	s.user = uid + ":" + gid
	return nil
}

// Become turns this process into a program next to the service's: in its namespaces
// and cgroup, with its environment, working directory and, unless spec says otherwise,
// its user. It returns only if that fails, with the exit code to end with. The
// program's input, output and terminal are this process's.
func (s *Service) Become(spec ExecSpec) (exit int, err error) {
	runtime.LockOSThread() // and never unlocked: what follows is of this thread, which becomes the program
	parent := os.Getppid()
	ids, err := s.lookUpUser(spec.User)
	if err != nil {
		return ExitFailed, err
	}
	vars := s.Env
	for _, entry := range spec.Env {
		name, value, _ := strings.Cut(entry, "=")
		vars = SetEnv(vars, name, value)
	}
	if !HasEnv(vars, "PATH") {
		vars = SetEnv(vars, "PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	}
	if !HasEnv(vars, "HOME") {
		vars = SetEnv(vars, "HOME", ids.home)
	}
	if spec.TTY && !HasEnv(vars, "TERM") {
		vars = SetEnv(vars, "TERM", "xterm") // as in containers
	}
	if err := s.enter(spec.WorkDir); err != nil {
		return ExitFailed, err
	}
	if err := s.dropPrivileges(ids, parent); err != nil {
		return ExitFailed, err
	}
	os.Setenv("PATH", env(vars, "PATH")) // for LookPath
	program, err := exec.LookPath(spec.Argv[0])
	if err == nil {
		err = syscall.Exec(program, spec.Argv, vars)
	}
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, unix.ENOENT) {
		return ExitNotFound, fmt.Errorf("%s: no such program there", spec.Argv[0])
	}
	return ExitNotExecutable, fmt.Errorf("run %s: %w", spec.Argv[0], err)
}

// lookUpUser returns the service's user, or the one asked for, according to the service's own files.
func (s *Service) lookUpUser(user string) (userIDs, error) {
	groups := s.groups
	if user == "" {
		user = s.user
	} else {
		groups = nil
	}
	return findUser(user, groups, func(file string) ([]byte, error) { return readIn(s.root, file) }, false)
}

// enter joins the service's cgroups and namespaces. Its user namespace is left out: there,
// users have the same numbers as outside.
func (s *Service) enter(dir string) error {
	cgroups := s.target.MoveTo
	if s.target.Cgroup != "" {
		cgroups = append(cgroups, s.target.Cgroup)
	}
	for _, dir := range cgroups {
		if err := os.WriteFile(dir+"/cgroup.procs", []byte("0"), 0); err != nil {
			return fmt.Errorf("join its cgroup: %w", err)
		}
	}
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return fmt.Errorf("leave the other threads: %w", err)
	}
	flags := 0
	for _, ns := range []string{"mnt", "ipc", "uts", "cgroup", "net"} {
		if !sameNamespace(fmt.Sprintf("/proc/%d/ns/%s", s.PID, ns), "/proc/thread-self/ns/"+ns) {
			flags |= int(namespaceFlags[ns])
		}
	}
	if flags != 0 {
		if err := unix.Setns(s.pidfd, flags); err != nil {
			return fmt.Errorf("join its namespaces: %w", err)
		}
	}
	if err := errors.Join(unix.Fchdir(s.root), unix.Chroot(".")); err != nil {
		return fmt.Errorf("enter its root: %w", err)
	}
	if err := unix.Fchdir(s.cwd); err != nil {
		return fmt.Errorf("enter its working directory: %w", err)
	}
	if dir != "" {
		if err := unix.Chdir(dir); err != nil {
			return fmt.Errorf("go to %s: %w", dir, err)
		}
	}
	return nil
}

// dropPrivileges leaves this thread with what the service may do, as its user. When parent ends,
// so does the program.
func (s *Service) dropPrivileges(ids userIDs, parent int) error {
	for c := range len(capNames) {
		if s.caps&(1<<c) == 0 {
			if err := unix.Prctl(unix.PR_CAPBSET_DROP, uintptr(c), 0, 0, 0); err != nil && !errors.Is(err, unix.EINVAL) {
				return fmt.Errorf("drop capabilities: %w", err)
			}
		}
	}
	// Not with package syscall's functions, which change all threads, and wait for them.
	groups := append(ids.groups, 0) // so that there is an element to point at
	for _, call := range [][4]uintptr{
		{sysSetgroups, uintptr(len(ids.groups)), uintptr(unsafe.Pointer(&groups[0]))},
		{sysSetresgid, uintptr(ids.gid), uintptr(ids.gid), uintptr(ids.gid)},
		{sysSetresuid, uintptr(ids.uid), uintptr(ids.uid), uintptr(ids.uid)},
	} {
		if _, _, errno := unix.RawSyscall(call[0], call[1], call[2], call[3]); errno != 0 {
			return fmt.Errorf("become user %d: %w", ids.uid, errno)
		}
	}
	runtime.KeepAlive(groups)
	if s.noGain {
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			return fmt.Errorf("set no_new_privs: %w", err)
		}
	}
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("end with the parent: %w", err)
	}
	if os.Getppid() != parent {
		return errors.New("the parent has ended")
	}
	return nil
}

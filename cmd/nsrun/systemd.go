package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// fromSystemd takes over what systemd tells us about ourselves, and passes on
// the sockets it opened for us. NOTIFY_SOCKET is not passed on, because the first
// process is reported ready when it runs. If the program must report that itself,
// it gets the socket, and may then feed the watchdog, too.
func (o *runOptions) fromSystemd() (err error) {
	s := &o.spec
	s.Invocation = os.Getenv("INVOCATION_ID")
	if s.Unit == "" {
		s.Invocation = ""
	}
	if s.Names.Set = os.Getenv(scope.Variable); s.Names.Set != "" {
		if err := scope.Check(s.Names.Set); err != nil {
			return fmt.Errorf("%s=%q: %w", scope.Variable, s.Names.Set, err)
		}
	}
	if o.notify == "container" && os.Getenv("NOTIFY_SOCKET") != "" {
		if s.Notify, err = runtime.PrepareNotify(os.Getenv("NOTIFY_SOCKET")); err != nil {
			return fmt.Errorf("--sdnotify=container: %w", err)
		}
		s.Env = runtime.SetEnv(s.Env, "NOTIFY_SOCKET", runtime.NotifySocket)
		if usec := os.Getenv("WATCHDOG_USEC"); usec != "" {
			s.Env = runtime.SetEnv(s.Env, "WATCHDOG_USEC", usec)
			s.Env = runtime.SetEnv(s.Env, "WATCHDOG_PID", o.programPID())
		}
	}
	if os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) {
		return nil
	}
	n, err := strconv.Atoi(os.Getenv("LISTEN_FDS"))
	if err != nil || n < 1 || n > 1000 {
		return nil
	}
	s.ListenFDs = n
	s.Env = runtime.SetEnv(s.Env, "LISTEN_FDS", strconv.Itoa(n))
	s.Env = runtime.SetEnv(s.Env, "LISTEN_PID", o.programPID())
	if names := os.Getenv("LISTEN_FDNAMES"); names != "" {
		s.Env = runtime.SetEnv(s.Env, "LISTEN_FDNAMES", names)
	}
	return nil
}

// programPID is the program's own id inside: it is the first process, or what init
// makes first.
func (o *runOptions) programPID() string {
	if o.spec.Init {
		return "2"
	}
	return "1"
}

// ownUnit returns the systemd service this process runs in, by its cgroup.
func ownUnit() string {
	data, err := kvfile.ReadFile("/proc/self/cgroup")
	if err != nil {
		return ""
	}
	return unitOf(string(data))
}

// unitOf finds the service in the text of /proc/PID/cgroup: the innermost one
// of the hierarchy that is systemd's.
func unitOf(cgroups string) string {
	for _, line := range strings.Split(cgroups, "\n") {
		f := strings.SplitN(line, ":", 3)
		if len(f) != 3 || f[1] != "" && f[1] != "name=systemd" {
			continue
		}
		part := strings.Split(f[2], "/")
		for i := len(part) - 1; i >= 0; i-- {
			if strings.HasSuffix(part[i], ".service") {
				return strings.TrimPrefix(part[i], "_") // systemd escapes names that clash
			}
		}
	}
	return ""
}

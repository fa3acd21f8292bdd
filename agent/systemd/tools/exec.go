package tools

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/systemd/verbatim"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Exec runs a program in a unit, or with an empty name on the machine itself, in a service
// of its own: the daemon has few rights. It ends with the session.
func (t *Runner) Exec(ctx context.Context, u unit.Name, e api.Exec, s *api.Session) (exit int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	service := "clusterctl-exec-" + strings.ToLower(rand.Text()[:12]) + ".service"
	cmd := exec.CommandContext(ctx, "systemd-run")
	cmd.Env = Env()
	out := &outputs{session: s}
	defer out.close()
	if cmd.Stderr, err = out.pipe(api.FrameErrors); err != nil {
		return 0, err
	}
	in := &input{to: io.Discard, session: s, more: make(chan struct{}, 1)}
	var tty *terminal
	if e.TTY {
		if tty, err = openTerminal(e.Size); err != nil {
			return 0, err
		}
		defer tty.close()
		in.to = tty.master
		out.copy(api.FrameOutput, tty.master)
		cmd.Args = append(cmd.Args, tty.properties()...)
	} else {
		cmd.Args = append(cmd.Args, "--pipe")
		if cmd.Stdout, err = out.pipe(api.FrameOutput); err != nil {
			return 0, err
		}
		if e.Stdin {
			read, write, err := os.Pipe()
			if err != nil {
				return 0, fmt.Errorf("make a pipe: %w", err)
			}
			defer write.Close()
			defer read.Close()
			cmd.Stdin, in.to = read, write
		}
	}
	cmd.Args = append(cmd.Args, serviceArgs(service, u, e)...)
	cmd.Args = append(cmd.Args, verbatim.Command(t.inside(u, e)...)...)
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("run a program: %w", err)
	}
	out.started()
	go in.receive(tty, cancel) // both end with the session
	go in.feed(ctx)
	err = cmd.Wait()
	if ctx.Err() != nil { // it may run on without its client
		t.endService(service)
		return 0, context.Cause(ctx)
	}
	tty.ended()
	out.finish(ctx)
	var ended *exec.ExitError
	if errors.As(err, &ended) && ended.Exited() {
		return ended.ExitCode(), nil
	}
	return 0, err
}

// serviceArgs are those of systemd-run, up to the program.
func serviceArgs(service string, u unit.Name, e api.Exec) []string {
	args := []string{
		"--quiet", "--collect", "--wait", "--service-type=exec", "--uid=0", "--unit=" + service,
		"--property=TimeoutStopSec=5", "--property=SendSIGHUP=yes",
		"--description=" + strings.ReplaceAll(strings.TrimSpace("clusterctl exec "+string(u)), "%", "%%"),
	}
	if u == "" {
		args = append(args, "--property=WorkingDirectory=~")
		for _, entry := range e.Env {
			args = append(args, "--setenv="+entry)
		}
	}
	return append(args, "--")
}

// signalled keeps a shell running to report the signal that ended the program, as
// shells do. systemd takes some of them for a good end.
const signalled = `trap : HUP INT QUIT TERM; "$@"; exit $?`

// inside is the command that runs a program where it is to run.
func (t *Runner) inside(u unit.Name, e api.Exec) []string {
	args := []string{"/bin/sh", "-c", signalled, "sh"}
	if u == "" {
		if len(e.Argv) == 0 {
			return append(args, "/bin/sh", "-c", `exec "${SHELL:-/bin/sh}" -l`)
		}
		return append(args, e.Argv...)
	}
	verb := "exec-unit"
	if e.Confined {
		verb = "exec-confined"
	}
	args = append(args, t.Nsrun, verb)
	for _, flag := range []struct {
		name string
		set  bool
	}{{"--interactive", e.Stdin}, {"--tty", e.TTY}, {"--user=" + e.User, e.User != ""}, {"--workdir=" + e.WorkDir, e.WorkDir != ""}} {
		if flag.set {
			args = append(args, flag.name)
		}
	}
	for _, entry := range e.Env {
		args = append(args, "--env="+entry)
	}
	return append(append(args, "--", string(u)), e.Argv...)
}

// stopMax is how long systemd may take to accept a stop; a daemon-reload blocks it for a while.
const stopMax = 30 * time.Second

// endService stops a service that nobody waits for any longer.
func (t *Runner) endService(service string) {
	ctx, cancel := context.WithTimeout(context.Background(), stopMax)
	defer cancel()
	if _, err := Run(ctx, io.Discard, "systemctl", "stop", "--no-block", "--", service); err != nil {
		t.Log.Debug("service of a program not stopped; it may have ended", "service", service, "error", err)
	}
}

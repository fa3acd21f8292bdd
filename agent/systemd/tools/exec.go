package tools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Exec runs a program in a unit, or with an empty name on the machine itself, in a service
// of its own: the daemon has few rights. It ends with the session.
func (t *Runner) Exec(ctx context.Context, u unit.Name, e api.Exec, s *api.Session) (exit int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out := &outputs{session: s}
	defer out.close()
	var tty *terminal
	if e.TTY {
		if tty, err = openTerminal(e.Size); err != nil {
			return 0, err
		}
		defer tty.close()
	}
	cmd := execService(u, e, tty).Command(ctx, t.inside(u, e)...)
	if cmd.Stderr, err = out.pipe(api.FrameErrors); err != nil {
		return 0, err
	}
	in := &input{to: io.Discard, session: s, more: make(chan struct{}, 1)}
	if e.TTY {
		in.to = tty.master
		out.copy(api.FrameOutput, tty.master)
	} else {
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
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("run a program: %w", err)
	}
	out.started()
	go in.receive(tty, cancel) // both end with the session
	go in.feed(ctx)
	err = cmd.Wait()
	if ctx.Err() != nil {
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

// execService is the service of a session. tty is nil without a terminal.
func execService(u unit.Name, e api.Exec, tty *terminal) Service {
	s := Service{Prefix: "clusterctl-exec-", Description: strings.TrimSpace("clusterctl exec " + string(u)),
		Flags: []string{"--uid=0", "--property=TimeoutStopSec=5", "--property=SendSIGHUP=yes"}}
	if tty != nil {
		s.NoPipe, s.Flags = true, append(s.Flags, tty.properties()...)
	}
	if u == "" {
		s.Flags = append(s.Flags, "--property=WorkingDirectory=~")
		for _, entry := range e.Env {
			s.Flags = append(s.Flags, "--setenv="+entry)
		}
	}
	return s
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

package prober

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/thread"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck"
	"github.com/clusterd/clusterd/unit/container/health"
)

// runCommand returns the exit code and the output of the probe's command.
func (c *checked) runCommand() (int, string) {
	if !c.isContainer {
		return c.process.runBeside(c.probe.Command, c.rule.Timeout)
	}
	container, err := c.findContainer()
	if err != nil {
		return health.NoExitCode, err.Error()
	}
	container.Health = c.rule
	r := healthcheck.Try(c.Containers, container)
	return r.Exit, r.Output
}

// credentials are the rights of a process.
type credentials struct {
	syscall.Credential
	capabilities uint64 // its bounding set
}

func (p *process) credentials() (c credentials, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID))
	if err != nil {
		return c, err
	}
	values := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		name, rest, _ := strings.Cut(line, ":")
		values[name] = strings.Fields(rest)
	}
	isComplete := len(values["Uid"]) >= 2 && len(values["Gid"]) >= 2 && len(values["CapBnd"]) > 0
	if p.hasEnded() || !isComplete {
		return c, errors.New("its main process has ended")
	}
	number := func(text string, base int) uint64 {
		n, wrong := strconv.ParseUint(text, base, 64)
		err = errors.Join(err, wrong)
		return n
	}
	c.Uid = uint32(number(values["Uid"][1], 10))
	c.Gid = uint32(number(values["Gid"][1], 10))
	c.capabilities = number(values["CapBnd"][0], 16)
	for _, group := range values["Groups"] {
		c.Groups = append(c.Groups, uint32(number(group, 10)))
	}
	return c, err
}

// runBeside runs a command with the namespaces, user and capabilities of the process. It gets none of that
// process's variables: they may be secrets, and viewers read the output.
func (p *process) runBeside(argv []string, timeout time.Duration) (int, string) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	output := &headBuffer{}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	cmd.Stdin = strings.NewReader("") // the unit may have no /dev/null
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.WaitDelay = 100 * time.Millisecond
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
	rights, err := p.credentials()
	if err == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &rights.Credential, Setsid: true}
		err = thread.Run(func() error {
			if err := p.enter(rights.capabilities); err != nil {
				return fmt.Errorf("enter the unit's namespaces: %w", err)
			}
			return cmd.Run()
		})
	}
	switch {
	case cmd.ProcessState == nil:
		return health.NoExitCode, err.Error()
	case cmd.ProcessState.Exited():
		return cmd.ProcessState.ExitCode(), string(output.kept)
	case ctx.Err() != nil:
		return health.TimedOut, fmt.Sprintf("took longer than %v", timeout)
	}
	return health.NoExitCode, cmd.ProcessState.String()
}

// enter changes the calling thread for good.
func (p *process) enter(capabilities uint64) error {
	const namespaces = unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS | unix.CLONE_NEWPID
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return err
	}
	if err := unix.Setns(p.pidfd, namespaces); err != nil {
		return err
	}
	for capability := range uintptr(64) {
		if capabilities&(1<<capability) != 0 {
			continue
		}
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0); err != nil && !errors.Is(err, unix.EINVAL) {
			return err
		}
	}
	return unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
}

// headBuffer keeps the beginning of an output.
type headBuffer struct{ kept []byte }

func (b *headBuffer) Write(p []byte) (int, error) {
	b.kept = append(b.kept, p[:min(len(p), health.OutputBytesMax-len(b.kept))]...)
	return len(p), nil
}

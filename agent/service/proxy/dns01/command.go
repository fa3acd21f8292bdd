package dns01

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry/ingress"
)

const (
	commandPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// outputBytesMax is how much of a failed command's output is logged.
	outputBytesMax = 16 << 10
)

// command is the operator's program. It has the arguments of lego's provider "exec", and runs as the
// proxy's user in the proxy's sandbox.
type command struct{ order Order }

func (command) check(context.Context, string) error { return nil }

func (c command) add(ctx context.Context, record ingress.TXTRecord) error {
	return c.run(ctx, "present", record)
}

func (c command) remove(ctx context.Context, record ingress.TXTRecord) error {
	return c.run(ctx, "cleanup", record)
}

func (c command) run(ctx context.Context, verb string, record ingress.TXTRecord) error {
	words := append(strings.Fields(string(c.order.Access.Provider)), verb, record.Name, record.Value)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Env = []string{"PATH=" + commandPath, "HOME=" + os.TempDir()}
	if c.order.Credentials != nil {
		file, err := inMemory(c.order.Credentials)
		if err != nil {
			return fmt.Errorf("pass the secret to %s: %w", words[0], err)
		}
		defer file.Close()
		// Unlike an inherited descriptor, this path also works in the programs that the command starts.
		cmd.Env = append(cmd.Env, fmt.Sprintf("SECRET_FILE=/proc/%d/fd/%d", os.Getpid(), file.Fd()))
	}
	output := &firstBytes{}
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second // a process that it leaves behind may keep the output open
	err := cmd.Run()
	machine, _ := os.Hostname() // it is only for the message
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return nil
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%s can't be run on %s: %w; install it on all ingress machines, for all users and outside /home, /root and /tmp",
			words[0], machine, errors.Unwrap(err))
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = errors.New("it took too long")
	}
	c.order.Log.Warn("DNS command failed", "host", c.order.Host, "verb", verb, "error", err,
		"output", redact(string(output.kept), c.order.Credentials))
	return fmt.Errorf("%s %s failed on %s: %w; read its output there: journalctl -u clusterd-ingress -g 'DNS command'",
		words[0], verb, machine, err)
}

// inMemory returns a file without a name, which therefore does not outlast this process.
func inMemory(content []byte) (*os.File, error) {
	fd, err := unix.MemfdCreate("dns-secret", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), "dns-secret")
	if _, err := file.Write(content); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// firstBytes keeps the beginning of what is written to it.
type firstBytes struct{ kept []byte }

func (b *firstBytes) Write(p []byte) (int, error) {
	b.kept = append(b.kept, p[:min(len(p), outputBytesMax-len(b.kept))]...)
	return len(p), nil
}

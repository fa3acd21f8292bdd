package runtime

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
)

// Stage says when a hook runs, and where: https://github.com/opencontainers/runtime-spec/blob/main/config.md#posix-platform-hooks
type Stage string

// The stages, in their order.
const (
	Prestart        Stage = "prestart"
	CreateRuntime   Stage = "createRuntime"
	CreateContainer Stage = "createContainer" // a program of the machine, in the container's namespaces
	StartContainer  Stage = "startContainer"  // a program of the container, with the container's rights
	Poststart       Stage = "poststart"
	Poststop        Stage = "poststop"
)

// Hook is an OCI hook.
type Hook struct {
	Stage   Stage
	Path    string        // absolute
	Args    []string      // with the program's name; none means Path alone
	Env     []string      // all of its variables; none means only a PATH
	Timeout time.Duration // zero means hookTimeout
}

const (
	hookTimeout   = 30 * time.Second
	hookOutputMax = 4 << 10 // bytes, the last ones
	ociVersion    = "1.2.0"
)

// String names the hook by its program and its verbs, since one program has many.
func (h Hook) String() string {
	words := []string{string(h.Stage), "hook", h.Path}
	for i := 1; i < min(len(h.Args), 3) && !strings.HasPrefix(h.Args[i], "-"); i++ {
		words = append(words, h.Args[i])
	}
	return strings.Join(words, " ")
}

// hookState is the OCI state of a container, which a hook reads from standard input.
type hookState struct {
	Version string `json:"ociVersion"`
	ID      string `json:"id"`
	Status  string `json:"status"`
	PID     int    `json:"pid,omitempty"`
	Bundle  string `json:"bundle"`
}

// run runs the hook to its end or its timeout. Its process takes the steps first, with in.
func (h Hook) run(state hookState, in inputs, steps ...Step) error {
	// Files, not pipes: a process that the hook leaves behind can't hold up the start.
	data, _ := json.Marshal(state) // it has only strings and numbers
	input, err := memoryFile(data)
	if err != nil {
		return fmt.Errorf("run %s: %w", h, err)
	}
	defer input.Close()
	output, err := memoryFile(nil)
	if err != nil {
		return fmt.Errorf("run %s: %w", h, err)
	}
	defer output.Close()
	runtime.LockOSThread() // the hook dies with this thread
	defer runtime.UnlockOSThread()
	pid, err := h.start(input, output, &in, steps)
	if err == nil {
		err = awaitHook(pid, cmp.Or(h.Timeout, hookTimeout))
	}
	if err != nil {
		return fmt.Errorf("run %s: %w; its output: %q", h, err, lastOutput(output))
	}
	return nil
}

func memoryFile(data []byte) (*os.File, error) {
	fd, err := unix.MemfdCreate("hook", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "hook")
	if _, err := f.WriteAt(data, 0); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func lastOutput(f *os.File) string {
	size, _ := f.Seek(0, io.SeekEnd) // a file in memory has no errors
	data := make([]byte, min(size, hookOutputMax))
	n, _ := f.ReadAt(data, size-int64(len(data)))
	return strings.TrimSpace(string(data[:n]))
}

// start starts the hook as our child. Its steps must have a forkInto, which tells its id.
func (h Hook) start(input, output *os.File, in *inputs, steps []Step) (pid int, err error) {
	told, tell, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer told.Close()
	in.gate = int(tell.Fd())
	b := newBuilder("")
	for to, from := range []*os.File{input, output, output} {
		b.Call("take input and output", unix.SYS_DUP3, int(from.Fd()), to, 0)
	}
	for _, step := range append(steps, newSession{}, dieWithParent{}, closeFiles{From: 3}) {
		step.(childStep).compile(b, in)
	}
	args, env := h.Args, h.Env
	if len(args) == 0 {
		args = []string{h.Path}
	}
	if len(env) == 0 {
		env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	}
	if b.seal != nil {
		b.seal()
	}
	b.TakeSignals()
	b.Call("run "+h.Path, unix.SYS_EXECVE, h.Path, b.Vector(args), b.Vector(env))
	first, err := b.Start(rawcall.Clone{ExitSignal: uint64(unix.SIGCHLD)})
	tell.Close()
	if err != nil {
		return 0, err
	}
	rawcall.Wait(first)
	var id int32
	if err := binary.Read(told, binary.NativeEndian, &id); err != nil {
		return 0, fmt.Errorf("it did not start: %w", err)
	}
	return int(id), nil
}

// awaitHook waits for a hook's process. After the timeout it kills the process and its group.
func awaitHook(pid int, timeout time.Duration) error {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err == nil {
		defer unix.Close(pidfd)
		if waitReadable(pidfd, timeout) != nil {
			err = fmt.Errorf("it did not end in %s", timeout)
		}
	}
	if err != nil {
		unix.Kill(-pid, unix.SIGKILL)
		unix.Kill(pid, unix.SIGKILL)
		if pidfd >= 0 && waitReadable(pidfd, time.Second) != nil {
			return err // it hangs in a driver, and waiting for it would hang, too
		}
	}
	return cmp.Or(err, exitError(rawcall.Wait(pid)))
}

func exitError(status syscall.WaitStatus) error {
	switch {
	case status.Signaled():
		return fmt.Errorf("it was killed by %s", unix.SignalName(status.Signal()))
	case status.ExitStatus() != 0:
		return fmt.Errorf("exit code %d", status.ExitStatus())
	}
	return nil
}

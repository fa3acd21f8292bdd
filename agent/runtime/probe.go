package runtime

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
)

// Seal must be called by a program that will run something in containers, before it
// does anything else that matters: on some processors Seal starts the program once more.
func Seal() error { return rawcall.Seal() }

// Executable returns the name of this program's file, whether it was sealed or not.
func Executable() (string, error) { return rawcall.Executable() }

// ErrTimedOut says that a program was killed because its time was over.
var ErrTimedOut = errors.New("timed out")

// killedMax is how long the end of a killed program is waited for.
const killedMax = 5 * time.Second

// Probe runs a program in the container, as [Target.Exec] does, for at most limit, and
// returns its exit code and the first keep bytes of what it printed. After that it is
// killed, with what it has started: [ErrTimedOut]. Any goroutine may call it, and
// waiting here occupies no thread.
func (t *Target) Probe(argv []string, limit time.Duration, keep int) (code int, output string, err error) {
	t.Outlets = Outlets{}
	plan, err := MakeExec(ExecSpec{Argv: argv}, t.Joined)
	if err != nil {
		return ExitFailed, "", err
	}
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return ExitFailed, "", fmt.Errorf("make a pipe for its output: %w", err)
	}
	printed := os.NewFile(uintptr(pipe[0]), "output")
	defer printed.Close()
	// Its user may open it by name, and programs don't expect non-blocking output.
	_ = unix.Fchmod(pipe[1], 0o666)
	_ = unix.SetNonblock(pipe[1], false)
	t.into = &channels{list: []*channel{{from: -1, into: pipe[1]}}, fds: [3]int{1: pipe[1], 2: pipe[1]}}

	runtime.LockOSThread() // the kernel kills the program when the thread that made it ends: Go keeps those
	joined, err := t.start(plan)
	runtime.UnlockOSThread()
	if err != nil {
		return ExitFailed, "", err
	}
	defer unix.Close(joined.gate)
	text := &headBuffer{most: keep}
	if joined.pidfd < 0 { // it couldn't be run, and has said why
		text.drain(pipe[0])
		return joined.code, string(text.kept) + t.LineEndHint(plan, joined.code), nil
	}
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = text.ReadFrom(printed)
	}()
	code, err = joined.within(limit)
	_ = printed.SetReadDeadline(time.Now())
	<-read
	text.drain(pipe[0]) // what it printed last; a process it has left behind may hold the pipe open

	// Viewers read why a check fails.
	output = t.SecretEnv.hide(string(text.kept), len(text.kept) == keep)
	return code, output + t.LineEndHint(plan, code), err
}

// within waits for the program's end, by force if need be.
func (p *process) within(limit time.Duration) (code int, err error) {
	_ = unix.SetNonblock(p.pidfd, true) // for Go's poller
	end := os.NewFile(uintptr(p.pidfd), "process")
	defer end.Close()
	if ended(end, limit) {
		return exitOf(rawcall.Wait(p.pid)), nil
	}
	_ = unix.Kill(-p.pid, unix.SIGKILL) // it leads a session
	if ended(end, killedMax) {
		rawcall.Wait(p.pid)
	} else { // it hangs in the kernel, for example on a disk that doesn't answer
		go rawcall.Wait(p.pid)
	}
	return ExitFailed, ErrTimedOut
}

// ended waits until a process has ended, or limit is over.
func ended(process *os.File, limit time.Duration) bool {
	conn, err := process.SyscallConn()
	if err != nil {
		return false
	}
	if err := process.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return false
	}
	return conn.Read(func(fd uintptr) bool {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return err == nil && n > 0
	}) == nil
}

// headBuffer keeps the first bytes of what it is given.
type headBuffer struct {
	kept []byte
	most int
}

func (b *headBuffer) Write(p []byte) (int, error) {
	b.kept = append(b.kept, p[:min(len(p), b.most-len(b.kept))]...)
	return len(p), nil
}

func (b *headBuffer) ReadFrom(f *os.File) (n int64, err error) {
	data := make([]byte, 4096)
	for {
		got, err := f.Read(data)
		if err != nil {
			return n, err
		}
		n += int64(got)
		_, _ = b.Write(data[:got])
	}
}

// drain takes what can be read at once.
func (b *headBuffer) drain(fd int) {
	data := make([]byte, 4096)
	for {
		n, err := unix.Read(fd, data)
		if err == unix.EINTR {
			continue
		}
		if n <= 0 {
			return
		}
		_, _ = b.Write(data[:n])
	}
}

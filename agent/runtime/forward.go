package runtime

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/codepages"
	"github.com/clusterd/clusterd/agent/runtime/rawcall"
)

// forwarded are the signals a container in a shell gets through us. What is
// ignored already, such as HUP under nohup, stays ignored.
var forwarded = []unix.Signal{
	unix.SIGTERM, unix.SIGINT, unix.SIGHUP, unix.SIGQUIT, unix.SIGUSR1, unix.SIGUSR2, unix.SIGWINCH, unix.SIGCONT,
}

// IgnoreReloadSignals makes this process ignore the signals by which programs are
// told to read their settings again, HUP, USR1 and USR2, until there is a program
// to pass them on to: a program that has not started yet reads its settings
// anyway. If standard input is a terminal that is gone, its HUP ends us.
func IgnoreReloadSignals() error {
	signals := []unix.Signal{unix.SIGUSR1, unix.SIGUSR2}
	if _, err := unix.IoctlGetTermios(0, unix.TCGETS); err != nil {
		signals = append(signals, unix.SIGHUP)
	}
	return rawcall.Catch(signals...)
}

// catchSignals has the signals written to a pipe and returns its reading end.
func catchSignals() (fd int, err error) {
	fd, err = rawcall.SignalPipe()
	if err == nil {
		err = rawcall.Catch(forwarded...)
	}
	return fd, err
}

// wait passes signals on until the container ends and returns its exit code. INT
// can't end a first process: if its status says INT, it was deaf to its stop signal
// and [Dir.Stop] powered its container off. Users see that as killed; systemd, which
// waits for us, must see a clean end through [EndLike].
func (l *launch) wait(signals int) int {
	killed := false
	status := supervise(l.pid, l.pidfd, signals, l.terminal, l.channels, func(sig unix.Signal, kill bool) bool {
		killed = l.forward(sig, kill)
		return killed
	})
	if !killed && status.Signaled() && status.Signal() == unix.SIGINT && !mainOfUnit() {
		return ExitSignal + int(unix.SIGKILL)
	}
	return exitOf(status)
}

// supervise passes on signals, what goes in and out of a terminal if there is one, and
// what is printed into pipes of ours, until our child ends; it returns how. forward
// passes on one signal and says whether it has killed the child for it: then the
// child counts as ended by that.
func supervise(pid, pidfd, signals int, term *terminal, out *channels, forward func(sig unix.Signal, kill bool) bool) syscall.WaitStatus {
	asked, killedFor := 0, unix.Signal(0)
	limit := int(settledIn / time.Millisecond)
	for {
		poll := term.watch([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}, {Fd: int32(signals), Events: unix.POLLIN}})
		others := len(poll)
		poll = out.watch(poll)
		n, err := unix.Poll(poll, limit)
		if err != nil && err != unix.EINTR {
			break // it must be waited for in any case
		}
		if n == 0 && err == nil {
			codepages.Drop() // waiting needs only a few pages
			limit = -1
			continue
		}
		if poll[0].Revents != 0 {
			break
		}
		term.move(poll[2:others])
		out.move(poll[others:])
		if out.unread() || term != nil && term.unread {
			forward(unix.SIGPIPE, true)
			killedFor = unix.SIGPIPE
			break
		}
		var number [1]byte
		if n, err := unix.Read(signals, number[:]); n != 1 || err != nil {
			continue
		}
		sig := unix.Signal(number[0])
		if sig == unix.SIGWINCH && term != nil {
			term.resize()
			continue
		}
		if sig == unix.SIGTERM || sig == unix.SIGINT {
			asked++
		}
		if forward(sig, asked >= insistence) {
			killedFor = sig
			break
		}
	}
	status := rawcall.Wait(pid)
	term.drain()
	out.drain()
	if err := out.lost(); err != nil {
		fmt.Fprintf(os.Stderr, "nsrun: %v\n", err)
		return syscall.WaitStatus(ExitFailed << 8) // as one that ended with it
	}
	if killedFor != 0 {
		return syscall.WaitStatus(killedFor)
	}
	return status
}

// exitOf is the exit code that stands for how a process ended.
func exitOf(status syscall.WaitStatus) int {
	if status.Signaled() {
		return ExitSignal + int(status.Signal())
	}
	return status.ExitStatus()
}

// EndLike ends this process by the signal that code stands for, if it is one that
// systemd takes for a clean end and this is the main process of a unit whose program wasn't
// handed over, as with Type=simple. With exit code 143 the unit would fail whenever it is
// stopped and its program is deaf to TERM. Otherwise it returns.
func EndLike(code int) {
	sig := unix.Signal(code - ExitSignal)
	switch sig {
	case unix.SIGHUP, unix.SIGINT, unix.SIGPIPE, unix.SIGTERM:
	default:
		return
	}
	if !mainOfUnit() {
		return
	}
	if rawcall.Standard(sig) == nil {
		unix.Kill(os.Getpid(), sig)
	}
}

// settledIn is how long a container has run before we consider it long-running.
const settledIn = time.Second

// insistence is the number of times INT or TERM is sent to a container before
// it is killed: a shell that waits for a child receives them, and goes on waiting.
const insistence = 3

// forward passes one signal on. A first process that is deaf to a signal that
// should end it would live on for ever; it is killed, and the answer is true.
func (l *launch) forward(sig unix.Signal, kill bool) bool {
	switch sig {
	case unix.SIGTERM, unix.SIGINT, unix.SIGHUP, unix.SIGQUIT, unix.SIGPIPE:
		awaitExec(l.pid)
		if kill || ignoresSignal(l.pid, sig) {
			unix.PidfdSendSignal(l.pidfd, unix.SIGKILL, nil, 0)
			return true
		}
	}
	unix.PidfdSendSignal(l.pidfd, sig, nil, 0)
	return false
}

package runtime

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// ignoresSignal reports whether a signal does nothing to the first process of a
// container: the kernel drops a signal that such a process neither catches nor has
// blocked for sigwait. One that ignores the signal does so on purpose, to finish
// something, and isn't deaf.
func ignoresSignal(pid int, sig unix.Signal) bool {
	return !waitsForSignals(pid) && dropsSignal(pid, sig) && !waitsForSignals(pid)
}

// waitsForSignals reports whether a process is in sigwait or a similar call, as
// an init is. For that time the kernel shows what it waits for as not blocked.
func waitsForSignals(pid int) bool {
	data, err := kvfile.ReadFile("/proc/" + strconv.Itoa(pid) + "/syscall")
	number, _, _ := strings.Cut(string(data), " ")
	return err == nil && number == strconv.Itoa(unix.SYS_RT_SIGTIMEDWAIT)
}

func dropsSignal(pid int, sig unix.Signal) bool {
	bit := uint64(1) << (sig - 1)
	for _, key := range []string{"SigCgt", "SigBlk", "SigIgn"} {
		value, err := statusLine(strconv.Itoa(pid), key)
		if err != nil {
			return false
		}
		if mask, err := strconv.ParseUint(value, 16, 64); err != nil || mask&bit != 0 {
			return false
		}
	}
	return true
}

// awaitExec waits until the process is the container's program and no longer
// nsrun setting it up, with signals blocked; at most 5 s.
func awaitExec(pid int) {
	own, err := os.Stat(rawcall.OwnFile())
	if err != nil {
		return
	}
	for until := time.Now().Add(5 * time.Second); time.Now().Before(until); time.Sleep(time.Millisecond) {
		its, err := os.Stat("/proc/" + strconv.Itoa(pid) + "/exe")
		if err != nil || !os.SameFile(own, its) {
			return
		}
	}
}

// Kill sends a container's first process a signal. When that is KILL it returns
// once the process is gone.
func (d *Dir) Kill(name string, sig unix.Signal) error {
	c, err := d.Get(name)
	if err != nil {
		return err
	}
	if c.Live == nil {
		return fmt.Errorf("%s: not running", name)
	}
	for first := true; c != nil; c, first = d.afterExit(c), false {
		fd, err := c.Live.Open()
		if errors.Is(err, unix.ESRCH) {
			if first && c.Running() {
				return fmt.Errorf("%s: not running", name)
			}
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		err = kill(fd, name, sig)
		unix.Close(fd)
		if err != nil || sig != unix.SIGKILL {
			return err
		}
	}
	return nil
}

func kill(pidfd int, name string, sig unix.Signal) error {
	if err := unix.PidfdSendSignal(pidfd, sig, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("send %s signal %d: %w", name, sig, err)
	}
	if sig != unix.SIGKILL {
		return nil
	}
	return awaitGone(pidfd, name)
}

// afterExit is called when a process of c's is gone. If that was the nsrun that set c
// up, it may have opened the gate first, and c runs: then afterExit returns c again.
func (d *Dir) afterExit(c *Container) *Container {
	if c.Running() {
		return nil
	}
	now, err := d.Read(c.Name)
	if err != nil || now.ID != c.ID || now.Live == nil {
		return nil
	}
	return now
}

// killMax is how long the kernel may take to tear down a killed container.
const killMax = 20 * time.Second

// powerOffMax is how long it may take to power a container off.
const powerOffMax = 5 * time.Second

// dyingMax is how long a start waits for the container that has its name, in case
// that was killed a moment ago: the kernel takes some time to tear it down.
const dyingMax = 50 * time.Millisecond

// awaitDeath waits for the end of a container that has been killed, and reports whether
// it has ended.
func (d *Dir) awaitDeath(name string) bool {
	live, err := d.Live(name)
	if err != nil {
		return false
	}
	fd, err := live.Open()
	if err != nil {
		return errors.Is(err, unix.ESRCH)
	}
	defer unix.Close(fd)
	if waitReadable(fd, dyingMax) == nil {
		return true
	}
	// A container that is being set up and has lost its nsrun ends by itself, but only at the
	// last step: becoming root of its user namespace clears the parent-death signal.
	if !live.Setting {
		awaitExec(live.PID)
	}
	return exiting(live.PID) && waitReadable(fd, killMax) == nil || waitReadable(fd, 0) == nil
}

// exiting reports whether a process is on its way out, or was killed.
func exiting(pid int) bool {
	const pfExiting = 0x4
	if f, err := store.StatFields(pid); err == nil {
		if flags, err := strconv.ParseUint(f[6], 10, 64); err == nil && flags&pfExiting != 0 {
			return true
		}
	}
	value, err := statusLine(strconv.Itoa(pid), "SigPnd")
	mask, parseErr := strconv.ParseUint(value, 16, 64)
	return err == nil && parseErr == nil && mask>>(unix.SIGKILL-1)&1 == 1
}

func awaitGone(pidfd int, name string) error {
	if err := waitReadable(pidfd, killMax); err != nil {
		return fmt.Errorf("%s: killed, but its process stays: %w; see what it waits for in /proc/PID/stack", name, err)
	}
	return nil
}

// Stop asks a container to end by a signal, its stop signal if that is empty,
// and, when limit has passed, kills it. Negative limit: the container's own. One
// that is deaf to the signal isn't waited for. One that has ended is not an error.
func (d *Dir) Stop(name, signal string, limit time.Duration) error {
	c, err := d.Get(name)
	if err != nil {
		return err
	}
	signal = cmp.Or(signal, c.StopSignal)
	sig := unix.SIGTERM
	if signal != "" {
		if sig, err = ParseSignal(signal); err != nil {
			return err
		}
	}
	if limit < 0 {
		limit = cmp.Or(c.StopTimeout, 10*time.Second)
	}
	if c.Live == nil {
		return nil
	}
	d.Health().Leave(c)
	for ; c != nil; c = d.afterExit(c) {
		fd, err := c.Live.Open()
		if errors.Is(err, unix.ESRCH) {
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		err = stop(c, fd, sig, limit)
		unix.Close(fd)
		if err != nil {
			return err
		}
	}
	return nil
}

// StopDeaf ends a container that is deaf to TERM, which systemd has sent it already, and
// leaves any other alone. isStopping is asked once the process is certain, since the container of the
// unit's next start may have taken the name by then.
func (d *Dir) StopDeaf(name string, isStopping func() bool) error {
	c, err := d.Get(name)
	if err != nil || c.Live == nil {
		return err
	}
	fd, err := c.Live.Open()
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer unix.Close(fd)
	if awaitExec(c.Live.PID); !ignoresSignal(c.Live.PID, unix.SIGTERM) || !isStopping() {
		return nil
	}
	d.Health().Leave(c)
	return stop(c, fd, unix.SIGTERM, 0)
}

// stop ends the process behind pidfd, which is c's.
func stop(c *Container, pidfd int, sig unix.Signal, limit time.Duration) error {
	if c.Running() {
		awaitExec(c.Live.PID)
		if ignoresSignal(c.Live.PID, sig) {
			// The container may have killed the process that was to do it: then KILL is sent below.
			if powerOff(c.Live.PID, pidfd) == nil && waitReadable(pidfd, powerOffMax) == nil {
				return nil
			}
		}
	}
	if err := kill(pidfd, c.Name, sig); err != nil {
		return err
	}
	if waitReadable(pidfd, limit) == nil {
		return nil
	}
	return kill(pidfd, c.Name, unix.SIGKILL)
}

// powerOff ends a pid namespace as its own poweroff would: all its processes
// are killed, and the first ends with a status that systemd counts as clean.
func powerOff(pid, pidfd int) error {
	proc := "/proc/" + strconv.Itoa(pid) + "/ns/"
	if sameNamespace(proc+"pid", "/proc/self/ns/pid") {
		return errors.New("not a container") // reboot would be the machine's
	}
	errs := make(chan error)
	go func() {
		// This thread's children are born in the container. It is never
		// unlocked, so it ends with this goroutine.
		runtime.LockOSThread()
		errs <- powerOffFrom(proc, pidfd)
	}()
	return <-errs
}

func powerOffFrom(proc string, pidfd int) error {
	// Nobody inside may look into, or trace, what comes from outside.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("set not dumpable: %w", err)
	}
	if os.Geteuid() != 0 {
		return powerOffInside(proc, pidfd)
	}
	if err := unix.Setns(pidfd, unix.CLONE_NEWPID); err != nil {
		return fmt.Errorf("enter pid namespace: %w", err)
	}
	children := fmt.Sprintf("/proc/self/task/%d/ns/pid_for_children", unix.Gettid())
	if !sameNamespace(children, proc+"pid") || sameNamespace(children, "/proc/1/ns/pid") {
		return errors.New("enter pid namespace: it is another")
	}
	b := newBuilder("nsrun: stop: ")
	if !sameNamespace(proc+"user", "/proc/self/ns/user") {
		b.Call("enter user namespace", unix.SYS_SETNS, pidfd, unix.CLONE_NEWUSER)
	}
	b.Call("power off", unix.SYS_REBOOT, uint64(unix.LINUX_REBOOT_MAGIC1), unix.LINUX_REBOOT_MAGIC2, unix.LINUX_REBOOT_CMD_POWER_OFF, 0)
	pid, err := b.Start(rawcall.Clone{ExitSignal: uint64(unix.SIGCHLD)})
	if err != nil {
		return fmt.Errorf("clone: %w", err)
	}
	if status := rawcall.Wait(pid); status.Exited() && status.ExitStatus() == ExitFailed {
		return errors.New("power off: refused")
	}
	return nil
}

// sameNamespace reports whether two namespace links lead to the same namespace.
func sameNamespace(a, b string) bool {
	x, err := os.Stat(a)
	if err != nil {
		return false
	}
	y, err := os.Stat(b)
	return err == nil && os.SameFile(x, y)
}

// Wait waits until a container has ended and returns its exit code. Whatever
// started it records that code: its nsrun at once, a unit's ExecStopPost= when the
// unit has stopped; limit is how long that may take after the end.
func (d *Dir) Wait(name string, limit time.Duration) (code int, err error) {
	c, err := d.Get(name)
	if err != nil {
		return 0, err
	}
	for running := c; running != nil && running.Live != nil; running = d.afterExit(running) {
		fd, err := running.Live.Open()
		if err == nil {
			err = waitReadable(fd, forever)
			unix.Close(fd)
		}
		if err != nil && !errors.Is(err, unix.ESRCH) {
			return 0, fmt.Errorf("%s: %w", name, err)
		}
	}
	for until := time.Now().Add(limit); ; time.Sleep(10 * time.Millisecond) {
		now, err := d.Read(c.Name)
		if err == nil && now.ID == c.ID && !now.Ended.IsZero() {
			return now.Code, nil
		}
		if err != nil || now.ID != c.ID || time.Now().After(until) {
			return 0, fmt.Errorf("%s: has ended, and its exit code was not recorded; see its unit: systemctl status %s", name, cmp.Or(c.Unit, "UNIT"))
		}
	}
}

// forever is longer than any container runs.
const forever = 100 * 365 * 24 * time.Hour

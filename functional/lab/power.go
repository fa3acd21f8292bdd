package lab

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// startPower starts the process that boots a machine and stays beside it, and returns the
// machine's process 1.
func (p places) startPower(machine string) (pid int, err error) {
	said, saying, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer said.Close()
	cmd := exec.Command(p.program("clusterctl"), "lab", HelperCommand, "boot", p.name, machine)
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", saying, saying
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
	err = cmd.Start()
	saying.Close()
	if err != nil {
		return 0, err
	}
	go func() { _ = cmd.Wait() }()  // in case it ends before we do
	answer, err := io.ReadAll(said) // which it closes once the machine runs
	if err != nil {
		return 0, err
	}
	if _, err := fmt.Sscan(string(answer), &pid); err != nil {
		return 0, errors.New(strings.TrimSpace(string(answer)))
	}
	return pid, nil
}

// power boots a machine, reports its process 1, and boots it again each time it reboots.
// It returns when the machine is off.
func (p places) power(r record, stdout io.Writer) error {
	first, err := p.spawn(r)
	if err != nil {
		return err
	}
	fmt.Fprintln(stdout, first.Process.Pid)
	if err := p.redirectToConsole(r.Name); err != nil {
		return err
	}
	for err == nil && reboots(first) {
		first, err = p.bootAgain(r.Name, first.Process.Pid)
	}
	return err
}

// redirectToConsole closes what the process that started us reads. What is still to be said goes to
// the machine's console.
func (p places) redirectToConsole(machine string) error {
	console, err := os.OpenFile(p.console(machine), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer console.Close()
	return errors.Join(unix.Dup3(int(console.Fd()), 1, 0), unix.Dup3(int(console.Fd()), 2, 0))
}

// reboots waits until a machine's process 1 has ended, and says whether the machine is to
// come back: reboot(2) in a process namespace ends its first process by SIGHUP.
func reboots(first *exec.Cmd) bool {
	_ = first.Wait()
	status, ok := first.ProcessState.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGHUP
}

// bootAgain boots a machine whose process 1 was pid, unless somebody else has done so.
func (p places) bootAgain(machine string, pid int) (*exec.Cmd, error) {
	unlock, err := p.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	r, err := p.readRecord(machine)
	if err != nil {
		return nil, err
	}
	if r.PID != pid {
		return nil, fmt.Errorf("boot machine %s: %w: it was booted meanwhile", machine, ErrState)
	}
	if err := errors.Join((&Lab{places: p}).sweep(r), p.prepare(r)); err != nil {
		return nil, err
	}
	first, err := p.spawn(r)
	if err != nil {
		return nil, err
	}
	_, err = p.booted(r, first.Process.Pid)
	return first, err
}

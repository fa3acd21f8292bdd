//go:build purego || !(amd64 || arm64)

package rawcall

import (
	"os"
	"os/signal"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// InitFile returns an executable file for the first process of a pid namespace: it
// runs what its first argument names, with the others as arguments, passes signals
// on to that, waits for every process that ends, and ends with the status of the
// program it ran. That is this program itself, which recognizes this role by the name
// that the file has in memory.
func InitFile() []byte { return ownFile() }

// HoldFile returns an executable file that does nothing but wait. It reaps the
// processes that end below it, and exits with 0 when it is asked to end.
func HoldFile() []byte { return ownFile() }

func ownFile() []byte {
	data, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		panic("read our own program: " + err.Error())
	}
	return data
}

// Any program that links this package can be the program of [InitFile] and [HoldFile],
// so the role must be found out before that program does anything.
func init() {
	if file, err := os.Readlink("/proc/self/exe"); err != nil || !strings.HasPrefix(file, memoryFile+"init") || len(os.Args) == 0 {
		return
	}
	signals := make(chan os.Signal, 2*signalMax)
	signal.Notify(signals)
	nameProcess(os.Args[0])
	if name := os.Args[0]; name == Init || name == UnitInit {
		runFirst(signals)
	}
	for sig := range signals {
		switch sig {
		case unix.SIGINT, unix.SIGQUIT, unix.SIGTERM:
			os.Exit(0)
		case unix.SIGCHLD:
			for pid := 1; pid > 0; {
				pid, _ = unix.Wait4(-1, nil, unix.WNOHANG, nil)
			}
		}
	}
}

// runFirst runs the program that the arguments name, and ends with it.
func runFirst(signals <-chan os.Signal) {
	// A group of its own, in the foreground of the terminal if there is one: what is
	// typed there goes to the program alone.
	_, err := unix.IoctlGetInt(0, unix.TIOCGPGRP)
	pid, err := syscall.ForkExec(os.Args[1], os.Args[2:], &syscall.ProcAttr{
		Env: os.Environ(), Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setpgid: true, Foreground: err == nil},
	})
	switch err {
	case nil:
	case unix.ENOENT:
		os.Exit(127)
	default:
		os.Exit(126)
	}
	go func() {
		for sig := range signals {
			switch sig {
			case unix.SIGCHLD, unix.SIGTTIN, unix.SIGTTOU, unix.SIGURG: // caused by our own reading, or by Go
			default:
				_ = unix.Kill(pid, sig.(unix.Signal))
			}
		}
	}()
	for {
		var status unix.WaitStatus
		if ended, _ := unix.Wait4(-1, &status, 0, nil); ended != pid || !status.Exited() && !status.Signaled() {
			continue
		}
		if status.Exited() {
			os.Exit(status.ExitStatus())
		}
		switch status.Signal() {
		case unix.SIGHUP, unix.SIGINT, unix.SIGPIPE, unix.SIGTERM: // systemd counts these as clean ends
			if os.Args[0] == UnitInit {
				os.Exit(0)
			}
		}
		os.Exit(128 + int(status.Signal()))
	}
}

func nameProcess(name string) {
	if text, err := unix.BytePtrFromString(name); err == nil {
		_ = unix.Prctl(unix.PR_SET_NAME, uintptr(unsafe.Pointer(text)), 0, 0, 0)
	}
}

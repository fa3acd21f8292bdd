package rawcall

import (
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// inMemory returns the name of an executable file that is in memory, as these are when
// a container runs them.
func inMemory(t *testing.T, data []byte) string {
	fd, err := unix.MemfdCreate("init", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	if _, err := unix.Write(fd, data); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd)
}

// TestInitFile runs init as an ordinary program, and as what the kernel says it is.
func TestInitFile(t *testing.T) {
	data := InitFile()
	file := inMemory(t, data)
	if unshared == 0 && len(data) > 1024 {
		t.Errorf("it has %d bytes", len(data))
	}
	f, err := elf.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	for _, row := range []struct {
		name, argv string
		want       int
	}{
		{"init", "/bin/sh -c exit\\ 3", 3},
		{"init", "/nosuch", 127},
		{"init", "/etc/passwd", 126},
		{"init", "/bin/sh -c kill\\ -9\\ $$", 137},
		{"init", "/bin/sh -c kill\\ -15\\ $$", 143},
		{"unit-init", "/bin/sh -c kill\\ -15\\ $$", 0},
		{"unit-init", "/bin/sh -c kill\\ -2\\ $$", 0},
		{"unit-init", "/bin/sh -c kill\\ -9\\ $$", 137},
		{"unit-init", "/bin/sh -c kill\\ -14\\ $$", 142},
		{"unit-init", "/bin/sh -c exit\\ 143", 143},
	} {
		argv := strings.Split(strings.ReplaceAll(row.argv, "\\ ", "\x00"), " ")
		for i := range argv {
			argv[i] = strings.ReplaceAll(argv[i], "\x00", " ")
		}
		cmd := exec.Command(file)
		cmd.Args = append([]string{row.name, argv[0]}, argv...)
		err := cmd.Run()
		var exit *exec.ExitError
		if err != nil && !errors.As(err, &exit) {
			t.Fatal(err)
		}
		if got := cmd.ProcessState.ExitCode(); got != row.want {
			t.Errorf("%s %s: exit code %d, want %d", row.name, row.argv, got, row.want)
		}
	}
}

// A pod's process ends when it is asked to, whatever other signals it gets.
func TestHoldFile(t *testing.T) {
	file := inMemory(t, HoldFile())
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT} {
		cmd := exec.Command(file)
		cmd.Args = []string{"pod"}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		waits := func() bool {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
			return err == nil && strings.HasPrefix(string(status), "Name:\tpod\n") && strings.Contains(string(status), "\nState:\tS ")
		}
		for until := time.Now().Add(10 * time.Second); !waits() && time.Now().Before(until); {
			time.Sleep(time.Millisecond)
		}
		cmd.Process.Signal(syscall.SIGHUP)
		cmd.Process.Signal(syscall.SIGCHLD)
		cmd.Process.Signal(sig)
		if err := cmd.Wait(); err != nil {
			t.Errorf("%v: %v", sig, err)
		}
	}
}

package healthcheck

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/kvfile"
	"github.com/clusterd/clusterd/agent/runtime"
)

// unitDir is where units go that are to be gone after the next boot.
const unitDir = "/run/systemd/system"

const service = "nsrun-health.service"

// Its processes are created in the containers, within their limits.
const serviceUnit = `[Unit]
Description=Health checks of containers
IgnoreOnIsolate=yes
StartLimitIntervalSec=0

[Service]
ExecStart=PROGRAM healthcheck serve
Restart=always
RestartSec=1
OOMScoreAdjust=-900
LimitNOFILE=65536
PrivateNetwork=yes
`

// SetUp makes sure that something runs the checks of this machine's containers: one
// service for all, which the first container with a check starts after a boot. program is
// nsrun. Where there is no systemd nothing runs them, and that is not an error.
func SetUp(dir *runtime.Dir, program string) error {
	if _, err := os.Stat(unitDir); err != nil {
		return nil
	}
	lock, err := lock(dir, unix.LOCK_SH|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil // it runs
	}
	if err != nil {
		return err
	}
	unix.Close(lock)
	if strings.ContainsAny(program, " \t\n%\"'\\") {
		return fmt.Errorf("%s: its path has signs that mean something in a unit file; install it in /usr/bin", program)
	}
	file, text := filepath.Join(unitDir, service), strings.Replace(serviceUnit, "PROGRAM", program, 1)
	if has, err := kvfile.ReadFile(file); err != nil || string(has) != text {
		next := fmt.Sprintf("%s/.%s.%d", unitDir, service, os.Getpid())
		if err := kvfile.WriteFile(next, []byte(text), 0o644); err != nil {
			return err
		}
		if err := os.Rename(next, file); err != nil {
			return err
		}
	}
	return command("systemctl", "--no-block", "start", service)
}

// Lock is held by the process that runs the checks of a machine's containers. It waits for the one
// before to end.
func Lock(dir *runtime.Dir) (unlock func(), err error) {
	fd, err := lock(dir, unix.LOCK_EX)
	return func() { unix.Close(fd) }, err
}

func lock(dir *runtime.Dir, how int) (int, error) {
	if err := os.MkdirAll(dir.HealthDir(), 0o700); err != nil {
		return -1, err
	}
	fd, err := unix.Open(dir.HealthDir(), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, &os.PathError{Op: "open", Path: dir.HealthDir(), Err: err}
	}
	for {
		if err = unix.Flock(fd, how); err != unix.EINTR {
			break
		}
	}
	if err != nil {
		unix.Close(fd)
		return -1, &os.PathError{Op: "lock", Path: dir.HealthDir(), Err: err}
	}
	return fd, nil
}

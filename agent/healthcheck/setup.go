package healthcheck

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/service"
)

// SetUp makes sure that something runs the checks of this machine's containers: one
// service for all, which the first container with a check starts after a boot. Where there
// is no systemd nothing runs them, and that is not an error.
func SetUp(dir *runtime.Dir) error {
	err := service.Health().Ensure(service.Options{Running: func() bool {
		fd, err := lock(dir, unix.LOCK_SH|unix.LOCK_NB)
		if err == nil {
			unix.Close(fd)
		}
		return errors.Is(err, unix.EWOULDBLOCK)
	}})
	if errors.Is(err, service.ErrNoSystemd) {
		return nil
	}
	return err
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

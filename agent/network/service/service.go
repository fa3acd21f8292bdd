package service

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// unitDir is where units go that are to be gone after the next boot.
const unitDir = "/run/systemd/system"

// Service is a verb of the running program that systemd runs while a file exists.
type Service struct {
	Name        string // of both units, without a suffix
	Description string
	While       string // the file
	Arguments   string // of the program, as in ExecStart=
	Settings    string // further lines of [Service]
}

// Without default dependencies the units outlast all containers at a shutdown, and the
// path unit is still there after a soft reboot.
const header = `[Unit]
Description=%s
DefaultDependencies=no
IgnoreOnIsolate=yes
StartLimitIntervalSec=0

`

func (s Service) units(program string) (path, service string) {
	head := fmt.Sprintf(header, s.Description)
	return fmt.Sprintf("%s[Path]\nPathExists=%s\n", head, s.While),
		fmt.Sprintf("%s[Service]\nExecStart=%s %s\nRestart=on-failure\n%s", head, program, s.Arguments, s.Settings)
}

// Register writes the units and starts the path unit, unless that was done since the
// boot. After a boot many containers start at once: the others wait for the first.
func (s Service) Register() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	if strings.ContainsAny(program+s.While, " \t\n%$\"'\\;") {
		return fmt.Errorf("%s: its path has signs that mean something in a unit file; install it in /usr/bin", program)
	}
	path, service := s.units(program)
	marker := filepath.Join(unitDir, s.Name+".known") // holds the units that systemd was given
	if known, _ := os.ReadFile(marker); string(known) == path+service {
		return nil
	}
	file, err := os.OpenFile(marker, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	for err = unix.EINTR; err == unix.EINTR; {
		err = unix.Flock(int(file.Fd()), unix.LOCK_EX)
	}
	if err != nil {
		return &os.PathError{Op: "lock", Path: marker, Err: err}
	}
	if known, err := io.ReadAll(file); err != nil || string(known) == path+service {
		return err
	}
	if err := s.install(path, service); err != nil {
		return err
	}
	return os.WriteFile(marker, []byte(path+service), 0o600)
}

// Renew is Register after an upgrade: a running service starts again with this program.
// While the service isn't needed it does nothing.
func (s Service) Renew() error {
	if _, err := os.Stat(s.While); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := s.Register(); err != nil {
		return err
	}
	return systemctl("--no-block", "restart", s.Name+".path", s.Name+".service")
}

func (s Service) install(path, service string) error {
	reload := false
	for suffix, text := range map[string]string{".path": path, ".service": service} {
		file := filepath.Join(unitDir, s.Name+suffix)
		old, err := os.ReadFile(file)
		if err == nil && string(old) == text {
			continue
		}
		reload = reload || !errors.Is(err, fs.ErrNotExist)
		// In one piece, because systemd may be reading.
		if err := os.WriteFile(file+".new", []byte(text), 0o644); err != nil {
			return err
		}
		if err := os.Rename(file+".new", file); err != nil {
			return err
		}
	}
	if reload {
		if err := systemctl("daemon-reload"); err != nil {
			return err
		}
	}
	return systemctl("restart", s.Name+".path")
}

func systemctl(args ...string) error {
	if said, err := exec.Command("systemctl", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(said)))
	}
	return nil
}

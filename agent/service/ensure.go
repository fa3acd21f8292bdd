package service

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// UnitDir holds units until the next boot. It exists only where systemd runs.
const UnitDir = "/run/systemd/system"

// ErrNoSystemd says that nothing on this machine could run a service.
var ErrNoSystemd = errors.New("systemd isn't running here")

// Options are what a service's declaration leaves to the machine.
type Options struct {
	Program string // empty: the running one
	RunDir  string
	File    string // what a path unit waits for

	// Running reports whether the service, or its socket, is there. Nil: it counts as
	// there once Ensure has installed these units since the boot.
	Running func() bool
}

// Ensure writes the service's units and starts its trigger, unless that is done already.
// After a boot many containers call it at once: the others wait for the first.
func (s Service) Ensure(o Options) error { return s.ensure(o, UnitDir, Systemctl) }

func (s Service) ensure(o Options, dir string, systemctl func(...string) error) error {
	if o.Running != nil && o.Running() {
		return nil
	}
	if unix.Access(dir, unix.F_OK) != nil {
		return ErrNoSystemd
	}
	s, err := s.expand(o)
	if err != nil {
		return err
	}
	// The marker is the lock, and holds the units that systemd was given.
	marker, texts := filepath.Join(dir, s.Name+".known"), s.TriggerUnit+s.Unit
	done := o.Running
	if done == nil {
		done = func() bool { known, _ := os.ReadFile(marker); return string(known) == texts }
		if done() {
			return s.reviveSocket(systemctl)
		}
	}
	unlock, err := kvfile.Lock(marker, unix.O_RDWR|unix.O_CREAT, unix.LOCK_EX)
	if err != nil {
		return err
	}
	defer unlock()
	if done() {
		return nil
	}
	if err := s.install(dir, systemctl); err != nil {
		return err
	}
	return os.WriteFile(marker, []byte(texts), 0o600)
}

// reviveSocket starts a hosted service's socket, which somebody may have stopped. systemd refuses
// that while the service runs.
func (s Service) reviveSocket(systemctl func(...string) error) error {
	if s.Run == nil || s.Trigger != Socket {
		return nil
	}
	if systemctl("start", s.TriggerName()) == nil {
		return nil
	}
	return errors.Join(systemctl("stop", s.ServiceName()), systemctl("start", s.TriggerName()))
}

// expand fills the paths into the texts. It refuses a path that would need quoting.
func (s Service) expand(o Options) (_ Service, err error) {
	if o.Program == "" {
		if o.Program, err = os.Executable(); err != nil {
			return s, err
		}
	}
	if strings.ContainsAny(o.Program+o.RunDir+o.File, " \t\n%$\"'\\;") {
		return s, fmt.Errorf("%s: its path has characters that are special in a unit file; install it in /usr/bin", o.Program)
	}
	paths := strings.NewReplacer("@PROGRAM@", o.Program, "@RUNDIR@", o.RunDir, "@FILE@", o.File)
	s.Unit, s.TriggerUnit = paths.Replace(s.Unit), paths.Replace(s.TriggerUnit)
	return s, nil
}

// write writes the units, and says whether that has changed one that was there.
func (s Service) write(dir string) (replaced bool, err error) {
	units := map[string]string{s.TriggerName(): s.TriggerUnit}
	units[s.ServiceName()] = s.Unit
	for name, text := range units {
		file := filepath.Join(dir, name)
		old, err := os.ReadFile(file)
		if err == nil && string(old) == text {
			continue
		}
		replaced = replaced || !errors.Is(err, fs.ErrNotExist)
		if err := atomicfile.WritePublic(file, []byte(text)); err != nil {
			return false, err
		}
	}
	return replaced, nil
}

func (s Service) install(dir string, systemctl func(...string) error) error {
	replaced, err := s.write(dir)
	if err != nil {
		return err
	}
	if replaced { // systemd finds a new unit without a reload
		err := systemctl("daemon-reload")
		if err == nil && s.Run != nil { // an upgrade restarts it before clusterd writes its new unit
			err = systemctl("--no-block", "try-restart", s.ServiceName())
		}
		if err != nil {
			return err
		}
	}
	switch s.Trigger {
	case Path: // its file may be another one
		return systemctl("restart", s.TriggerName())
	case Socket: // a restart would drop what is queued
		return systemctl("start", s.TriggerName())
	}
	return systemctl("--no-block", "start", s.ServiceName())
}

// Renew is Ensure after an upgrade, for a service with a path unit: it starts again with
// this program and these units. While its file is missing, Renew does nothing.
func (s Service) Renew(o Options) error {
	if _, err := os.Stat(o.File); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := s.Ensure(o); err != nil {
		return err
	}
	return Systemctl("--no-block", "restart", s.TriggerName(), s.ServiceName())
}

// Remove undoes Ensure. It also deletes the directories that systemd keeps for the service.
func (s Service) Remove() error { return s.remove(UnitDir, Systemctl) }

func (s Service) remove(dir string, systemctl func(...string) error) error {
	file := func(name string) string { return filepath.Join(dir, name) }
	if err := os.RemoveAll(file(s.Name + ".known")); err != nil {
		return err
	}
	// After a reboot the units are gone, and the directories are not. Only a unit can be cleaned.
	s, err := s.expand(Options{})
	if err == nil {
		_, err = s.write(dir)
	}
	for _, args := range [][]string{{"daemon-reload"}, {"stop", s.TriggerName(), s.ServiceName()}, {"clean", "--what=all", s.ServiceName()}} {
		if err == nil {
			err = systemctl(args...)
		}
	}
	if err != nil {
		return err
	}
	_ = systemctl("reset-failed", s.TriggerName(), s.ServiceName()) // it refuses a unit that systemd has forgotten
	return errors.Join(os.RemoveAll(file(s.TriggerName())), os.RemoveAll(file(s.ServiceName())), systemctl("daemon-reload"))
}

// Systemctl runs systemctl. The error includes what it printed.
func Systemctl(args ...string) error {
	if out, err := exec.Command("systemctl", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

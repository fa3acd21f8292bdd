package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// HelperCommand is the hidden command of clusterctl (below its command lab) that
// starts machines; its arguments go to [Helper].
const HelperCommand = "helper"

// spec is all that the first process of a machine is told.
type spec struct {
	Record      record      `json:"record"`
	Root        string      `json:"root"`   // empty directory on which the machine's root is built
	State       string      `json:"state"`  // real directories and overlay uppers
	Layers      []string    `json:"layers"` // between its own files and those of its system, the upper first
	Run         string      `json:"run"`    // becomes /run/clusterd
	Hosts       string      `json:"hosts"`  // becomes /etc/hosts
	LabDir      string      `json:"labDir"`
	Hierarchies []hierarchy `json:"hierarchies"`
}

// Helper runs the hidden command: "boot LAB MACHINE" starts a machine, prints its
// process 1 and stays until it is off, "init" is that process until systemd takes its place,
// "registry LAB" serves the lab's images, "slow LINK LINK DELAY" carries packets
// between two links.
func Helper(args []string, stdout io.Writer) error {
	switch {
	case len(args) == 3 && args[0] == "boot":
		p, err := placesOf(args[1])
		if err != nil {
			return err
		}
		r, err := p.readRecord(args[2])
		if err != nil {
			return err
		}
		return p.power(r, stdout)
	case len(args) == 2 && args[0] == "registry":
		p, err := placesOf(args[1])
		if err != nil {
			return err
		}
		return p.serveRegistry(stdout)
	case len(args) == 4 && args[0] == "slow":
		delay, err := time.ParseDuration(args[3])
		if err != nil {
			return err
		}
		return carrySlowly(args[1], args[2], delay, stdout)
	case len(args) == 1 && args[0] == "init":
		return becomeMachine(os.NewFile(3, "spec"), os.NewFile(4, "status"))
	}
	return errors.New("lab helper: this command is the lab's own; use clusterctl lab")
}

// boot starts a machine that is off and waits until its systemd has come up.
// A helper process does the start and stays beside it, so that the machine outlives
// us, and comes back when it reboots.
func (p places) boot(ctx context.Context, r record) (record, error) {
	if err := p.prepare(r); err != nil {
		return r, fmt.Errorf("boot machine %s: %w", r.Name, err)
	}
	pid, err := p.startPower(r.Name)
	if err != nil {
		return r, fmt.Errorf("boot machine %s: %w", r.Name, err)
	}
	if r, err = p.booted(r, pid); err != nil {
		return r, err
	}
	if err := p.awaitSystemd(ctx, r); err != nil {
		return r, fmt.Errorf("boot machine %s: %w; its console is in %s", r.Name, err, p.console(r.Name))
	}
	return r, nil
}

// booted records that a machine runs, and which process is its first.
func (p places) booted(r record, pid int) (record, error) {
	r.PID, r.StartTime, r.HostBoot = pid, startTime(pid), hostBoot()
	r.Boots++
	r.Paused = false
	if err := p.writeRecord(r); err != nil {
		return r, fmt.Errorf("record machine %s: %w", r.Name, err)
	}
	return r, nil
}

func (p places) console(machine string) string {
	return filepath.Join(p.machineDir(machine), "console.log")
}

// prepare makes the machine's directories; what is volatile is emptied.
func (p places) prepare(r record) error {
	dir := p.machineDir(r.Name)
	if err := makeDirs(dir, "root", "var", "home", "srv", "roothome", "upper", "work"); err != nil {
		return err
	}
	if err := os.Chmod(filepath.Join(dir, "roothome"), 0o700); err != nil {
		return err
	}
	if err := p.mountDisk(r); err != nil {
		return fmt.Errorf("give it a disk: %w", err)
	}
	if err := errors.Join(p.syncDisk(r), p.hideSettings(r), p.markSharedDisk(r)); err != nil {
		return err
	}
	if r.Neighbours != "" && !exists(r.Neighbours) {
		return fmt.Errorf("the programs of its profile are gone from %s; take the lab down and up again", r.Neighbours)
	}
	if r.Root != "" {
		if err := hideUnits(p.hidden(r.Name), r.Root); err != nil {
			return fmt.Errorf("hide the units of %s: %w", r.Root, err)
		}
	}
	return emptyDir(p.machineRun(r.Name))
}

// emptyDir makes an empty directory, or empties one in place: it may be mounted.
func emptyDir(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}

// makeDirs makes directories below root, with their parents.
func makeDirs(root string, dirs ...string) error {
	for _, dir := range dirs {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			return err
		}
	}
	return nil
}

// spawn clones the machine's first process, gives it its cgroups and its
// network, and returns it once systemd has taken it over.
func (p places) spawn(r record) (first *exec.Cmd, err error) {
	hs, err := hierarchies()
	if err != nil {
		return nil, err
	}
	if err := makeCgroup(hs, p.machineCgroup(r.Name)); err != nil {
		return nil, err
	}
	specRead, specWrite, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	statusRead, statusWrite, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	console, err := os.OpenFile(p.console(r.Name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("/proc/self/exe", "lab", HelperCommand, "init")
	cmd.Dir = "/"
	cmd.Env = []string{"PATH=" + machinePath, "container=clusterd-lab", "container_uuid=" + r.MachineID}
	cmd.Stdout, cmd.Stderr = console, console
	cmd.ExtraFiles = []*os.File{specRead, statusWrite}
	cmd.SysProcAttr = &unix.SysProcAttr{
		Setsid: true,
		Cloneflags: unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS |
			unix.CLONE_NEWIPC | unix.CLONE_NEWNET,
	}
	if err := startIn(hs, p.machineCgroup(r.Name), cmd, func() error { return nil }); err != nil {
		return nil, fmt.Errorf("make namespaces: %w", err)
	}
	specRead.Close()
	statusWrite.Close()
	defer func() {
		if err != nil {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}
	}()
	if err := p.connect(r, cmd.Process.Pid); err != nil {
		return nil, err
	}
	if err := json.NewEncoder(specWrite).Encode(p.specOf(r, hs)); err != nil {
		return nil, err
	}
	specWrite.Close()
	// The other end closes by itself when systemd is executed.
	failure, err := io.ReadAll(statusRead)
	if err != nil {
		return nil, err
	}
	if len(failure) > 0 {
		return nil, errors.New(string(failure))
	}
	return cmd, nil
}

func (p places) specOf(r record, hs []hierarchy) spec {
	dir := p.machineDir(r.Name)
	layers := []string{p.layer(), p.hidden(r.Name)}
	if r.Neighbours != "" { // on top, so that the real docker hides its stand-in
		layers = append([]string{r.Neighbours}, layers...)
	}
	return spec{
		Record:      r,
		Root:        filepath.Join(dir, "root"),
		State:       dir,
		Layers:      layers,
		Run:         p.machineRun(r.Name),
		Hosts:       p.hosts(),
		LabDir:      p.dir,
		Hierarchies: hs,
	}
}

// bootLimit bounds how long a machine may take to come up.
const bootLimit = 60 * time.Second

// awaitSystemd waits until the machine has booted. A unit that failed on the
// way does not make the machine useless, so "degraded" is booted too.
func (p places) awaitSystemd(ctx context.Context, r record) error {
	ctx, cancel := context.WithTimeout(ctx, bootLimit)
	defer cancel()
	socket := fmt.Sprintf("/proc/%d/root/run/systemd/private", r.PID)
	last := "systemd has not opened its socket"
	for {
		if !r.running() {
			return errors.New("systemd ended")
		}
		if _, err := os.Stat(socket); err == nil {
			var out bytes.Buffer
			_, err := p.shell(ctx, r, []string{"systemctl", "is-system-running", "--wait"}, nil, &out, &out)
			if last = strings.TrimSpace(out.String()); last == "running" || last == "degraded" {
				return nil
			}
			if err != nil && ctx.Err() == nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not up after %v, last seen: %s", bootLimit, last)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// startPower starts the process that boots a machine and stays beside it, and returns the
// machine's process 1.
func (p places) startPower(machine string) (pid int, err error) {
	hs, err := hierarchies()
	if err != nil {
		return 0, err
	}
	// In the lab's cgroup, Down ends it. Outside, it could outlive a killed Up, and boot afterwards.
	group := p.cgroup + "/power"
	if err := makeCgroup(hs, group); err != nil {
		return 0, err
	}
	said, saying, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer said.Close()
	cmd := exec.Command(p.program("clusterctl"), "lab", HelperCommand, "boot", p.name, machine)
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", saying, saying
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
	err = startIn(hs, group, cmd, func() error { return nil })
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

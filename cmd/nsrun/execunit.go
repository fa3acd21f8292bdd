package main

import (
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime"
)

// execUnit is exec for a unit of systemd: in the container that it runs, or
// else next to its main process.
func (a *app) execUnit(args []string) error {
	o, unit, err := a.parseExec("exec-unit", "UNIT", args)
	if err != nil {
		return err
	}
	all, err := a.dir.List()
	if err != nil {
		return err
	}
	for _, c := range all {
		if c.Unit == unit && c.Running() && !c.Hold {
			return a.execIn(c.Name, o)
		}
	}
	pid, err := mainProcess(unit)
	if err != nil {
		return err
	}
	service, err := runtime.InspectService(pid)
	if err != nil {
		return fmt.Errorf("%s: %w", unit, err)
	}
	code, err := service.Become(o.spec)
	fmt.Fprintf(a.stderr, "%s: exec: %s: %v\n", a.name, unit, err)
	return exitError(code)
}

// mainProcess asks systemd for a unit's main process.
func mainProcess(unit string) (int, error) {
	out, err := exec.Command("systemctl", "show", "--property=MainPID", "--value", "--", unit).Output()
	if err != nil {
		return 0, fmt.Errorf("ask systemd for the main process of %s: %w", unit, err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(out)))
	if err != nil || pid == 0 {
		return 0, errors.New(unit + " has no process that runs")
	}
	return pid, nil
}

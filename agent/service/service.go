package service

import (
	"cmp"
	"context"
	"io"
	"os/exec"
	"strings"
)

// Service declares a per-machine service. In the texts of its units, @PROGRAM@, @RUNDIR@
// and @FILE@ stand for those fields of [Options].
type Service struct {
	Name string // of its units, without a suffix
	Unit string // the text of NAME.service; empty: the package ships its units

	Trigger     Trigger
	TriggerUnit string // the text of NAME.socket or NAME.path

	// Upgrade is the command that an upgrade runs for the service. Empty: the upgrade
	// restarts the service if it is running. [Reload]: it reloads the service instead.
	Upgrade string
	// KeepOnRemoval leaves the service running when the package is removed, for containers
	// that outlive the package. Otherwise it is stopped.
	KeepOnRemoval bool
	// OnDemand says that clusterd installs a service with Run when it is needed, not when clusterd starts.
	OnDemand bool

	// Run is the process of a service that clusterd hosts. It returns when ctx ends.
	// Nil: the unit starts another program, and that program calls Ensure.
	Run func(ctx context.Context, log io.Writer) error
}

// CarrierWeight is the setting of a service that carries the traffic of many units. With the weight
// of one unit, a tenth of clusterd's, it would stall for seconds on a busy machine.
const CarrierWeight = "CPUWeight=1000"

// RunCommand is the ExecStart= of a service with Run.
const RunCommand = "@PROGRAM@ service run %N"

// Reload is the Upgrade of a service whose process hands over to the new program at a reload.
const Reload = "reload"

// Trigger is the type of the unit that activates a service.
type Trigger string

// The triggers.
const (
	Always Trigger = "" // none: Ensure starts the service itself
	Socket Trigger = "socket"
	Path   Trigger = "path"
)

// ServiceName is the name of the service's own unit.
func (s Service) ServiceName() string { return s.Name + ".service" }

// TriggerName is the name of the unit that activates the service, which may be its own.
func (s Service) TriggerName() string { return s.Name + "." + cmp.Or(string(s.Trigger), "service") }

// Shipped reports whether the units are files of the package.
func (s Service) Shipped() bool { return s.Unit == "" }

// String is the service's line in clusterd service list, which the scripts in cmd/package
// read: its unit, its trigger's unit, what the package's removal does (disable, keep or
// delete), and the command for an upgrade, if any.
func (s Service) String() string {
	removal := "delete"
	switch {
	case s.Shipped():
		removal = "disable"
	case s.KeepOnRemoval:
		removal = "keep"
	}
	return strings.TrimSpace(strings.Join([]string{s.ServiceName(), s.TriggerName(), removal, s.Upgrade}, " "))
}

// InstalledUnits asks the installed clusterd for the units of all services, so that the
// caller need not link their code.
func InstalledUnits(ctx context.Context) (units []string, err error) {
	list, err := exec.CommandContext(ctx, "clusterd", "service", "list").Output()
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(list)) {
		if fields := strings.Fields(line); len(fields) > 1 {
			units = append(units, fields[:2]...)
		}
	}
	return units, nil
}

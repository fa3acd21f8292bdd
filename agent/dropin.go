package agent

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	docker "github.com/clusterd/clusterd/unit/run"
)

// DropInName is the file name of the drop-in an agent puts next to a unit file.
const DropInName = "50-clusterd.conf"

const (
	dropInNote = "# Written by clusterd; changes here are lost.\n"
	dropInHead = dropInNote + "[Service]\n"
)

// DropIn returns what the cluster adds to a unit on a machine, empty when that
// is nothing, and notes a person should see. isNsrun says whether a program of
// the unit, as written in it, is nsrun on that machine.
func DropIn(name unit.Name, f *unit.File, isNsrun func(program string) bool) (dropIn []byte, notes []string) {
	if !strings.HasSuffix(string(name), ".service") {
		return nil, nil
	}
	var lines []string
	set := func(key, value string) { lines = append(lines, key+"="+value) }
	if v, ok := f.Last("Service", "KillMode"); ok && v.Text == "none" {
		set("KillMode", "mixed")
		notes = append(notes, fmt.Sprintf("%s:%d: KillMode=none would leave processes behind when the unit stops; it runs with KillMode=mixed", name, v.Line))
	}
	if program, args, ok := nsrunCommand(f, isNsrun); ok {
		kind := f.ContainerType(args)
		if written, ok := f.Last("Service", "Type"); ok && written.Text != kind { // it has -d
			if _, ok := f.Last("Service", "TimeoutStartSec"); !ok && written.Text == "oneshot" {
				set("TimeoutStartSec", "infinity") // as a oneshot's is
			}
			if _, ok := f.Last("Service", "PIDFile"); ok {
				set("PIDFile", "")
			}
		}
		// systemd stops a oneshot by a signal alone, to which the program may be
		// deaf: nsrun stays there, and does the rest.
		if access, ok := f.Last("Service", "NotifyAccess"); (!ok || access.Text == "none") && kind != "oneshot" {
			set("NotifyAccess", notifyAccess(f, isNsrun))
		}
		if kind == "simple" {
			set("Type", "notify")
		}
		if kind != "oneshot" { // systemd doesn't restart one
			lines = append(lines, leftToSystemd(f, args)...)
		}
		// As with docker and podman. By default systemd stops the unit when any process is killed.
		if _, ok := f.Last("Service", "OOMPolicy"); !ok {
			set("OOMPolicy", "continue")
		}
		if len(f.Values("Service", "ExecStop")) == 0 {
			set("ExecStop", "-"+program+" stop --unit %n")
		}
		// A JVM ends with 143 when it is asked to stop. nsrun cleanup takes the failure back
		// where somebody stops the unit. SuccessExitStatus= would do so for everybody's
		// TERM, and Restart=on-failure wouldn't start it again.
		set("ExecStopPost", "-"+program+" cleanup --unit %n")
	}
	if len(lines) == 0 {
		return nil, notes
	}
	return []byte(dropInHead + strings.Join(lines, "\n") + "\n"), notes
}

// leftToSystemd are the lines for flags of docker run that nsrun leaves to systemd, such
// as --restart and --memory. What the unit says itself wins. nsrun refuses such flags
// unless it is told that this was done.
func leftToSystemd(f *unit.File, args []string) (lines []string) {
	settings, err := container.Service(args)
	if err != nil || len(settings) == 0 {
		return nil // nsrun says what is wrong
	}
	for _, line := range settings {
		key, _, _ := strings.Cut(line, "=")
		if _, ok := f.Last("Service", key); !ok {
			lines = append(lines, line)
		}
	}
	return append(lines, "Environment="+docker.SystemdDoes+"=1")
}

// controls are the commands of a service besides its main process.
var controls = []string{"ExecCondition", "ExecStartPre", "ExecStartPost", "ExecReload", "ExecStop", "ExecStopPost"}

// notifyAccess returns who may send notifications: the main process, and others
// only where an nsrun pull is among them, which asks for time. An nsrun run that
// could send some would take itself for the main process and not wait for its
// container.
func notifyAccess(f *unit.File, isNsrun func(string) bool) string {
	access := "main"
	for _, key := range controls {
		for _, v := range f.Values("Service", key) {
			_, verb, _ := nsrunVerb(v.Text, isNsrun)
			switch {
			case verb == "pull":
				access = "exec"
			case verb == "" && strings.Contains(v.Text, "run"), verb == "run":
				return "main"
			}
		}
	}
	return access
}

// nsrunCommand finds the ExecStart= that is nsrun itself, running a container, and
// returns the program as written there and the arguments of run.
func nsrunCommand(f *unit.File, isNsrun func(string) bool) (program string, args []string, ok bool) {
	for _, v := range f.Values("Service", "ExecStart") {
		if program, verb, args := nsrunVerb(v.Text, isNsrun); verb == "run" {
			return program, args, true
		}
	}
	return "", nil, false
}

// nsrunVerb takes apart a command that is nsrun itself; the verb is empty when it
// is another program.
func nsrunVerb(command string, isNsrun func(string) bool) (program, verb string, args []string) {
	prefixes, argv, err := unit.SplitCommand(command)
	if err != nil || !isNsrun(argv[0]) {
		return "", "", nil
	}
	program, args = argv[0], argv[1:]
	if strings.Contains(prefixes, "@") && len(args) > 0 {
		args = args[1:] // the program's argv[0]
	}
	at := slices.IndexFunc(args, func(arg string) bool { return !strings.HasPrefix(arg, "-") })
	if at < 0 {
		return program, "", nil
	}
	return program, args[at], args[at+1:]
}

package agent

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/machine/schedule"
	"github.com/clusterd/clusterd/registry"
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

// dropIn puts together a unit's whole drop-in, empty for none, and returns notes that a person
// should see. Its text must stay the same from release to release: a unit whose drop-in is out
// of date is stopped and written again where it would have been restarted or reloaded.
func (a *Agent) dropIn(u hook.Unit, hooks []byte, placed uint64, timer *schedule.Start) (text []byte, notes []string) {
	add := func(head, lines string) {
		if len(text) == 0 && lines != "" {
			text = []byte(head)
		}
		text = append(text, lines...)
	}
	text, notes = serviceDropIn(u.Name, u.File, a.IsNsrun)
	if lines := replacedSettings(u, text, registry.SystemdNumber(a.Machine.Facts[registry.FactSystemd])); len(lines) > 0 {
		add(dropInNote+"["+u.Name.Section()+"]\n", strings.Join(lines, "\n")+"\n")
	}
	add(dropInHead, string(hooks))
	if kind := fencingWith(u); kind >= unit.FencingLease && a.Fence != nil {
		add(dropInNote, a.Fence.DropIn(u.Name, permitOf(u).Binding, placed))
	}
	if timer != nil {
		add(dropInNote, timer.DropIn)
	}
	return text, notes
}

// withStartTimeout puts [startTimeout] before the hooks' lines for a drop-in.
func withStartTimeout(u hook.Unit, hooks []byte) []byte {
	return append([]byte(startTimeout(u)), hooks...)
}

// startTimeout is the line that keeps systemd from ending a migration after 90 s, for a unit whose start
// lasts until its program is ready. A limit in the unit's file wins.
func startTimeout(u hook.Unit) string {
	if !u.File.ReportsReadiness() || !u.MayHaveData() {
		return ""
	}
	if len(u.File.Values("Service", "TimeoutStartSec"))+len(u.File.Values("Service", "TimeoutSec")) > 0 {
		return ""
	}
	return fmt.Sprintf("TimeoutStartSec=%.0f\n", hook.MigrationMax.Seconds())
}

// fencingWith is a unit's own fencing, or the one that it gets for its volumes.
func fencingWith(u hook.Unit) unit.Fencing {
	if u.Fenced {
		return unit.FencingLease
	}
	return fencingOf(u.Name, u.File)
}

// permitOf says how a unit is fenced once its drop-in is written.
func permitOf(u hook.Unit) (p fence.Permit) {
	if fencingWith(u) != unit.FencingLease {
		return p
	}
	var o unit.Options
	if u.File != nil {
		o, _ = u.File.Options(u.Name) // the engine has read them
	}
	p.Binding, p.Floats = fence.ToMachine, len(o.Addresses()) > 0
	if u.Fenced || o.Replication().Copies > 1 {
		p.Binding = fence.ToVolumes
	}
	return p
}

// replacedSettings are current settings for those that this version of systemd no longer
// takes from the unit file, such as MemoryLimit=.
func replacedSettings(u hook.Unit, dropIn []byte, systemd int) []string {
	lines := u.File.Succeeded(u.Name.Section(), systemd)
	if len(lines) > 0 && len(dropIn) > 0 {
		// A container's --memory is in the drop-in, and wins over MemoryLimit=.
		if both, err := unit.Parse(string(u.Name), slices.Concat(u.File.Bytes(), []byte("\n\n"), dropIn)); err == nil {
			return both.Succeeded(u.Name.Section(), systemd)
		}
	}
	return lines
}

// serviceDropIn is the part of a drop-in that makes a service stop cleanly and run its
// container. isNsrun says whether a program, as the unit names it, is nsrun on this machine.
func serviceDropIn(name unit.Name, f *unit.File, isNsrun func(program string) bool) (dropIn []byte, notes []string) {
	if !strings.HasSuffix(string(name), ".service") {
		return nil, nil
	}
	var lines []string
	set := func(key, value string) { lines = append(lines, key+"="+value) }
	if v, ok := f.Last("Service", "KillMode"); ok && v.Text == "none" {
		set("KillMode", "mixed")
		notes = append(notes, fmt.Sprintf("%s:%d: KillMode=none would leave processes behind when the unit stops; it runs with KillMode=mixed", name, v.Line))
	}
	program, args, isDirect := nsrunCommand(f, isNsrun)
	var limits []string
	if isDirect && f.ContainerType(args) != "oneshot" { // systemd doesn't restart one
		limits = leftToSystemd(f, args)
	}
	delegation := unit.RunsOf(f).Delegation(isNsrun)
	if len(limits) == 0 {
		limits = delegatedLines(delegation)
	}
	program = nsrunFor(cmp.Or(program, delegation.Program))
	if isDirect {
		if commands := withoutPodman(f, isNsrun); len(commands) > 0 {
			lines = append(lines, commands...)
			notes = append(notes, fmt.Sprintf("%s: this machine has no podman, so nsrun runs its podman commands", name))
		}
		lines = append(lines, handOver(f, args, isNsrun)...)
	}
	lines = append(lines, limits...)
	if program != "" {
		// As with docker and podman. By default systemd stops the unit when any process is killed.
		if _, ok := f.Last("Service", "OOMPolicy"); !ok {
			set("OOMPolicy", "continue")
		}
		if isDirect && len(f.Values("Service", "ExecStop")) == 0 {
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

// handOver are the lines by which the container of nsrun run, with these arguments, becomes the main process.
func handOver(f *unit.File, args []string, isNsrun func(program string) bool) (lines []string) {
	set := func(key, value string) { lines = append(lines, key+"="+value) }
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
	return lines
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
	return append(lines, "Environment="+docker.SystemdDoes+"="+docker.AllFlags)
}

// delegatedLines are [leftToSystemd] for the containers that are not the service's main process.
func delegatedLines(d unit.Delegation) (lines []string) {
	if len(d.Accepted) == 0 {
		return nil
	}
	for _, s := range d.Settings {
		lines = append(lines, s.Key+"="+s.Text)
	}
	return append(lines, `Environment="`+docker.SystemdDoes+"="+strings.Join(d.Accepted, " ")+`"`)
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
			_, verb, _ := hook.NsrunVerb(v.Text, isNsrun)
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
		if program, verb, args := hook.NsrunVerb(v.Text, isNsrun); verb == "run" {
			return program, args, true
		}
	}
	return "", nil, false
}

// ResolveNsrun returns a function that says whether a program, as written in a
// unit, is nsrun by its real path on this machine: links such as
// /usr/bin/docker are followed, and a bare name is looked up where systemd does.
// On a machine without podman, nsrun also stands in for that; see [withoutPodman].
func ResolveNsrun(nsrun string) func(program string) bool {
	return func(program string) bool {
		real, err := filepath.EvalSymlinks(nsrun)
		if err != nil {
			return false
		}
		candidates := []string{program}
		if !strings.HasPrefix(program, "/") {
			candidates = nil
			for _, dir := range []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
				candidates = append(candidates, filepath.Join(dir, program))
			}
		}
		for _, c := range candidates {
			if path, err := filepath.EvalSymlinks(c); err == nil {
				return path == real
			}
		}
		return isPodman(program) && filepath.IsAbs(program) && lacksPodman("/") // a bare name may have another search path
	}
}

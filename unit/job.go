package unit

import (
	"slices"
	"strings"

	docker "github.com/clusterd/clusterd/unit/run"
)

// IsJob says whether the unit does its work once and then ends: a service of
// Type=oneshot that doesn't remain after its exit.
func (f *File) IsJob() bool {
	remains, _ := f.Last("Service", "RemainAfterExit")
	stays, _ := docker.ParseBool(remains.Text)
	return f.IsOneshot() && !stays
}

// MayEnd says whether a service stays inactive once its program has exited with code 0.
func (f *File) MayEnd() bool {
	remains, _ := f.Last("Service", "RemainAfterExit")
	stays, _ := docker.ParseBool(remains.Text)
	restart, _ := f.Last("Service", "Restart")
	return !stays && restart.Text != "always" && restart.Text != "on-success"
}

// MayIdle says whether the unit may find that there is nothing to do: by a condition, or with MayExit=.
func (f *File) MayIdle(n Name) bool {
	if slices.ContainsFunc(f.Keys("Unit"), func(key string) bool { return strings.HasPrefix(key, "Condition") }) {
		return true
	}
	o, err := f.Options(n)
	return err == nil && o.MayExit
}

// IsOneshot says whether the unit has Type=oneshot, so that its start ends when its work is done.
func (f *File) IsOneshot() bool {
	kind, _ := f.Last("Service", "Type")
	return kind.Text == "oneshot"
}

// StartsHealthy says whether the unit's start ends only when its container is healthy, as with
// Notify=healthy.
func (f *File) StartsHealthy() bool {
	start, _ := f.Last("Service", "ExecStart")
	return strings.Contains(start.Text, " --sdnotify=healthy ")
}

// ReportsReadiness says whether the unit's start ends only when its program says that it is ready,
// or its container is healthy. Without --sdnotify, nsrun says so for a program that has merely begun.
func (f *File) ReportsReadiness() bool {
	kind, _ := f.Last("Service", "Type")
	start, _ := f.Last("Service", "ExecStart")
	if !slices.ContainsFunc([]string{"nsrun", "docker", "podman"}, func(p string) bool { return strings.Contains(start.Text, p) }) {
		return kind.Text == "notify" || kind.Text == "notify-reload" || kind.Text == "dbus"
	}
	by := flagValues(start.Text, "sdnotify")
	return kind.Text == "notify" && len(by) > 0 && (by[len(by)-1] == "container" || by[len(by)-1] == "healthy")
}

// IsPersistent says whether the unit is a timer that makes up for a run that it missed.
func (f *File) IsPersistent() bool {
	persistent, _ := f.Last("Timer", "Persistent")
	yes, _ := docker.ParseBool(persistent.Text)
	return yes
}

// Activated is the unit that a timer, socket or path starts; false for all others.
func (f *File) Activated(n Name) (Name, bool) {
	d, ok := triggeredUnit(f, n)
	return d.Unit, ok
}

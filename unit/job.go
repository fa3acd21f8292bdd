package unit

import "strings"

// IsJob says whether the unit does its work once and then ends: a service of
// Type=oneshot that doesn't remain after its exit.
func (f *File) IsJob() bool {
	kind, _ := f.Last("Service", "Type")
	remains, _ := f.Last("Service", "RemainAfterExit")
	stays, _ := parseBool(remains.Text)
	return kind.Text == "oneshot" && !stays
}

// StartsHealthy says whether the unit's start ends only when its container is healthy, as with
// Notify=healthy.
func (f *File) StartsHealthy() bool {
	start, _ := f.Last("Service", "ExecStart")
	return strings.Contains(start.Text, " --sdnotify=healthy ")
}

// IsPersistent says whether the unit is a timer that makes up for a run that it missed.
func (f *File) IsPersistent() bool {
	persistent, _ := f.Last("Timer", "Persistent")
	yes, _ := parseBool(persistent.Text)
	return yes
}

// Activated is the unit that a timer, socket or path starts; false for all others.
func (f *File) Activated(n Name) (Name, bool) {
	d, ok := f.triggered(n)
	return d.Unit, ok
}

package sim

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/unit"
)

// deadlines are the leases of this boot. They follow the machine's disk, which a crash of clusterd replaces.
func (m *machine) deadlines() fence.Leases {
	booted := m.booted
	return fence.Leases{Disk: presentDisk{m}, Dir: "fence", Clock: func() (fence.Moment, error) { return fence.Moment(time.Since(booted)), nil }}
}

type presentDisk struct{ m *machine }

func (d presentDisk) Read(path string) (string, error)   { return d.m.disk.Load().Read(path) }
func (d presentDisk) Replace(path, text string) error    { return d.m.disk.Load().Replace(path, text) }
func (d presentDisk) Remove(path string) error           { return d.m.disk.Load().Remove(path) }
func (d presentDisk) Names(dir string) ([]string, error) { return d.m.disk.Load().Names(dir) }

// freezer is cluster-lease-volumes.service: the real [fence.Freezer], on the model's processes.
type freezer struct {
	fence.Freezer
	s         *systemd
	hangsTill time.Time
	killAt    time.Time // when systemd's watchdog ends it
}

func (s *systemd) isGranted(u unit.Name) bool {
	return fence.BindingIn(s.files[u][1]) == fence.ToVolumes
}

// mayStartGranted starts the freezer first, as the unit's BindsTo= does. The lock is held.
func (s *systemd) mayStartGranted(u unit.Name) bool {
	if s.freezer == nil {
		s.freezer = &freezer{s: s}
		s.freezer.Freezer = fence.Freezer{Leases: s.machine.deadlines(), Processes: s.freezer, Log: (&link{machine: s.machine, who: s.machine.name + "'s freezer", killed: func() bool { return false }}).log()}
		s.freezer.look()
	}
	return !s.machine.disk.Load().Has("fence/lapsed/" + string(u))
}

// look runs with the lock.
func (f *freezer) look() {
	s, again := f.s, time.Until(f.hangsTill)
	switch {
	case !f.killAt.IsZero() && !time.Now().Before(f.killAt):
		f.fail()
		return
	case again <= 0:
		var deadline fence.Moment
		again, deadline, _ = f.Look(context.Background()) // its disk and its processes never fail
		now, _ := f.Clock()
		f.killAt = time.Now().Add(fence.WatchdogTime(now, deadline, machineLease))
	}
	s.after(max(min(again, time.Until(f.killAt)), hundredth), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.off {
			f.look()
		}
	})
}

// fail is the service's script after its watchdog.
func (f *freezer) fail() {
	s, disk := f.s, f.s.machine.disk.Load()
	s.say("%s: the freezer is killed", s.machine.name)
	s.freezer = nil
	for _, file := range []string{"fence/ended", "fence/ended-granted"} {
		_ = disk.Replace(file, "") // it never fails
	}
	granted := slices.DeleteFunc(slices.Sorted(maps.Keys(s.runs)), func(u unit.Name) bool { return !s.isGranted(u) })
	_, _ = f.End(context.Background(), granted) // the same
	marks, _ := disk.Names("fence/lapsed")
	for _, name := range marks {
		_ = disk.Remove("fence/lapsed/" + name)
	}
}

// Cgroup knows machines that can't freeze, too.
func (f *freezer) Cgroup(u unit.Name) string {
	if r := f.s.runs[u]; r == nil || !r.alive() || f.s.seed%5 == 0 {
		return ""
	}
	return string(u)
}

func (f *freezer) SetFrozen(cgroup string, frozen bool) error {
	u := unit.Name(cgroup)
	r := f.s.runs[u]
	if r == nil || !r.alive() || r.frozen == frozen {
		return nil
	}
	if r.frozen = frozen; !frozen {
		f.s.onlyCopy(u)
		f.s.writes(u, r, false)
	}
	return nil
}

func (f *freezer) Stopping(_ context.Context, units []unit.Name) ([]unit.Name, bool) {
	return slices.DeleteFunc(units, func(u unit.Name) bool { return f.s.runs[u] == nil || f.s.runs[u].active != "deactivating" }), true
}

func (f *freezer) End(_ context.Context, units []unit.Name) (bool, error) {
	for _, u := range units {
		if r := f.s.runs[u]; r != nil && r.alive() {
			r.interrupt()
			f.s.becomes(u, r, "failed")
		}
	}
	return true, nil
}

// hangFreezer lets the watchdog do the freezer's work.
func (m *machine) hangFreezer() {
	if f := m.systemd.freezer; m.on && f != nil {
		f.hangsTill = time.Now().Add(m.dice("freezer").upTo(20 * time.Second))
		m.say("%s: the freezer hangs for %v", m.name, time.Until(f.hangsTill).Round(time.Second))
	}
}

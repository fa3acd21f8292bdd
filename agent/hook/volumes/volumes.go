package volumes

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/run/shell"
)

// Store is this machine's named volumes.
type Store interface {
	// List returns them all. It is an error if there is no place for volumes yet.
	List() ([]Volume, error)
	// Size is how many bytes one takes. It may take long, and disturbs nobody.
	Size(ctx context.Context, name string) (uint64, error)
	// Implicit returns those that nsrun has made for a unit's image; see package implicit.
	Implicit(u unit.Name) []string
	// Inspect looks at a directory of the machine. It returns false if its file system does not answer.
	Inspect(dir string) (_ Directory, isKnown bool)
	// Disk is [Directory.Disk] for the place of the volumes.
	Disk() uint64
	// Changed receives a value when a volume came or went by something other than a unit's start.
	Changed() <-chan struct{}
}

// Volume is a named volume of this machine.
type Volume struct {
	Name  string
	Units []unit.Name // whose containers have it
	Used  time.Time   // when the latest of those was made; zero: there is none
	// Superseded says that the unit of an implicit volume runs without it, as with a named volume at its path.
	Superseded bool
	// MayVanish says that the volume is never missing: it is a partial copy, or its dataset tracks it.
	MayVanish bool
}

const (
	makesVolume    = 10 * time.Minute // how long a start may take until its volumes are there
	sizeAfterStart = time.Minute      // when a volume's size is looked at
	sizeShare      = 1000             // and again after this many times as long as that took,
	sizeOften      = 10 * time.Minute // but not sooner,
	sizeSeldom     = 24 * time.Hour   // nor later

	coalesce   = 100 * time.Millisecond
	retryFirst = 250 * time.Millisecond
	retryMax   = 5 * time.Second
)

// Hook keeps the registry's records of this machine's volumes. Make it with New.
type Hook struct {
	hook.Nop
	env  hook.Env
	here Store
	wake chan struct{}
	turn chan struct{} // full while a goroutine writes

	mu      sync.Mutex
	known   map[string]*registry.Volume // what is to be reported; nil until the registry was read
	written map[string][]byte           // what the registry has; nil if it has to be read
	stored  map[string][]byte           // written, which also outlasts that
	coming  map[string]time.Time        // volumes that a start makes, since when
	measure map[string]time.Time        // when their sizes are to be looked at
	named   map[unit.Name][]string      // the directories of the units that are here
	inspect map[string]time.Time        // when directories are to be looked at

	triggered  map[unit.Name]time.Time // starts by systemd that may yet make volumes for their image
	hasAdopted bool                    // named is complete
}

var _ hook.Reporter = (*Hook)(nil)

// New returns the hook.
func New(env hook.Env, here Store) *Hook {
	return &Hook{
		env: env, here: here, wake: make(chan struct{}, 1), turn: make(chan struct{}, 1),
		coming: map[string]time.Time{}, measure: map[string]time.Time{}, named: map[unit.Name][]string{},
		inspect: map[string]time.Time{}, triggered: map[unit.Name]time.Time{},
	}
}

// Notify follows the use that a unit makes of its volumes.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	switch e {
	case hook.Writing:
		names := h.volumesOf(u)
		if err := h.awaitData(ctx, u, names); err != nil { // once the file is there, a timer may start it
			return err
		}
		h.noteDirectories(u.Name, names)
	case hook.Starting:
		names := h.volumesOf(u)
		if err := h.awaitData(ctx, u, names); err != nil {
			return err
		}
		if err := h.checkExternal(u, names); err != nil {
			return err
		}
		return h.reportStart(ctx, u.Name, names, u.Carries)
	case hook.Triggered: // the agent can't hold such a start back, so the report follows it
		if names := h.volumesOf(u); len(names) > 0 {
			h.note(u.Name, names, time.Now())
		}
		h.awaitImplicit(u)
	case hook.Stopped:
		h.measureSoon(append(h.volumesOf(u), h.here.Implicit(u.Name)...))
	case hook.Done:
		h.noteImplicit(u.Name, time.Now())
		h.syncDirectories(u)
		if h.isAnyMissing() { // the start may have mounted a disk
			h.ReportAgain()
		}
	case hook.Gone:
		h.left(u.Name)
	}
	return nil
}

// syncDirectories makes the work of a oneshot service durable before its end is reported. For
// a container, nsrun does that.
func (h *Hook) syncDirectories(u hook.Unit) {
	if u.File == nil || !u.File.IsOneshot() {
		return
	}
	places := h.volumesOf(u)
	for _, dir := range u.File.Directories(u.Name) { // also those that don't hold the unit here
		dir, _ = u.Name.Expand(dir) // Directories has tried that
		places = append(places, dir)
	}
	slices.Sort(places)
	for _, place := range slices.Compact(places) {
		if !unit.IsDirectory(place) {
			continue
		}
		if err := atomicfile.SyncFS(place); err != nil {
			h.env.Log.Warn("a job's files may not be on the disk", "unit", u.Name, "error", err)
		}
	}
}

// Adopt notes the volumes of the units that are here already: clusterd may be new,
// or newer than what started them.
func (h *Hook) Adopt(units iter.Seq[hook.Unit]) {
	list, _ := h.here.List() // if their disk is not mounted, the registry's records stay
	unmade := func(name string) bool {
		return !unit.IsDirectory(name) && !slices.ContainsFunc(list, func(v Volume) bool { return v.Name == name })
	}
	for u := range units {
		h.note(u.Name, slices.DeleteFunc(h.volumesOf(u), unmade), time.Time{})
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hasAdopted = true
	h.signal()
}

// volumesOf are the volumes that a unit has by its file on this machine, where nsrun keeps them,
// and the directories that it writes to.
func (h *Hook) volumesOf(of hook.Unit) []string {
	u, f := of.Name, of.File
	if f == nil {
		return nil
	}
	names := f.Volumes(u)
	if len(names) > 0 && !runsNsrun(f, h.env.IsNsrun) {
		names = unit.StorageOf(f, u).OwnStateVolumes()
	}
	o, err := f.Options(u)
	if err == nil && !o.Global { // Data=fresh can be dropped without a restart, and this file stays then
		names = append(names, f.Directories(u)...)
	}
	for i, name := range names {
		names[i], _ = u.Expand(name) // it was tried before
		if volume := unit.StateVolume(names[i]); unit.IsDirectory(names[i]) && h.standsForDirectory(volume) {
			names[i] = volume
		}
	}
	for _, path := range o.DataPaths(u) {
		if !slices.Contains(names, path) {
			names = append(names, path)
		}
	}
	return names
}

func runsNsrun(f *unit.File, isNsrun func(string) bool) bool {
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range f.Values("Service", key) {
			if _, verb, _ := hook.NsrunVerb(v.Text, isNsrun); verb != "" {
				return true
			}
			if slices.ContainsFunc(shell.Calls(v.Text), func(c shell.Call) bool { return isNsrun(c.Program) }) {
				return true
			}
		}
	}
	return false
}

// standsForDirectory says that this machine has a volume in the place of a StateDirectory=.
func (h *Hook) standsForDirectory(volume string) bool {
	_, isState := unit.StateDirectoryOf(volume)
	h.mu.Lock()
	defer h.mu.Unlock()
	return isState && h.known[volume] != nil
}

func (h *Hook) signal() { hook.Signal(h.wake) }

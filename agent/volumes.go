package agent

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Volumes are this machine's named volumes. See [Config].
type Volumes interface {
	// List returns them all. It is an error if there is no place for volumes yet.
	List() ([]Volume, error)
	// Size is how many bytes one takes. It may take long, and disturbs nobody.
	Size(ctx context.Context, name string) (uint64, error)
	// Changed receives a value when a volume came or went by something other than a unit's start.
	Changed() <-chan struct{}
}

// Volume is a named volume of this machine.
type Volume struct {
	Name  string
	Units []unit.Name // whose containers have it
	Used  time.Time   // when the latest of those was made; zero: there is none
}

const (
	makesVolume    = 10 * time.Minute // how long a start may take until its volumes are there
	sizeAfterStart = time.Minute      // when a volume's size is looked at
	sizeShare      = 1000             // and again after this many times as long as that took,
	sizeOften      = 10 * time.Minute // but not sooner,
	sizeSeldom     = 24 * time.Hour   // nor later
)

// volumeKeeper tells the cluster which volumes are here and which units had them, so that
// these are never started where their data is not. What a unit is about to use is reported
// before it starts, the rest when it was found.
type volumeKeeper struct {
	store   registry.Records
	machine registry.MachineID
	here    Volumes
	log     *slog.Logger
	wake    chan struct{}
	turn    chan struct{} // full while a goroutine writes

	mu      sync.Mutex
	known   map[string]*registry.Volume // what is to be reported; nil until the registry was read
	written map[string][]byte           // what the registry has
	coming  map[string]time.Time        // volumes that a start makes, since when
	measure map[string]time.Time        // when their sizes are to be looked at
	named   map[unit.Name][]string      // the directories of the units that are here
	refused bool                        // by an older control machine; that was logged
}

func newVolumeKeeper(c Config) *volumeKeeper {
	if c.Volumes == nil {
		return nil
	}
	return &volumeKeeper{
		store: c.Store, machine: c.ID, here: c.Volumes, log: c.Log, wake: make(chan struct{}, 1), turn: make(chan struct{}, 1),
		coming: map[string]time.Time{}, measure: map[string]time.Time{}, named: map[unit.Name][]string{},
	}
}

// volumesOf are the volumes that a unit has by its file on this machine, where nsrun keeps them,
// and the directories whose data it would miss on another machine.
func volumesOf(u unit.Name, f *unit.File, isNsrun func(string) bool) []string {
	names := f.Volumes(u)
	if len(names) > 0 && !runsNsrun(f, isNsrun) {
		names = nil
	}
	if directories := f.Directories(u); len(directories) > 0 {
		if o, err := f.Options(u); err == nil && !o.Global && !o.Fresh {
			names = append(names, directories...)
		}
	}
	for i, name := range names {
		names[i], _ = u.Expand(name) // it was tried before
	}
	return names
}

func runsNsrun(f *unit.File, isNsrun func(string) bool) bool {
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range f.Values("Service", key) {
			if _, verb, _ := nsrunVerb(v.Text, isNsrun); verb != "" {
				return true
			}
		}
	}
	return false
}

// withVolumes adds to a unit's steps which volumes it has.
func (a *Agent) withVolumes(u unit.Name, steps []Action, l loadable) {
	if a.volumes == nil || l.file == nil {
		return
	}
	names := volumesOf(u, l.file, a.IsNsrun)
	for i := range steps {
		steps[i].Volumes = names
	}
}

// tellVolumes notes the volumes of the units that are here already: clusterd may be new,
// or newer than what started them.
func (a *Agent) tellVolumes() {
	if a.volumes == nil {
		return
	}
	list, _ := a.volumes.here.List() // if their disk is not mounted, the registry's records stay
	unmade := func(name string) bool {
		return !unit.IsDirectory(name) && !slices.ContainsFunc(list, func(v Volume) bool { return v.Name == name })
	}
	for _, u := range slices.Sorted(maps.Keys(a.units)) {
		m := a.units[u]
		if l, err := load(u, m.source, ""); m.source != nil && err == nil {
			a.volumes.note(u, slices.DeleteFunc(volumesOf(u, l.file, a.IsNsrun), unmade), time.Time{})
		}
	}
}

// note records that a unit has volumes, and since when it last does; zero: it isn't known.
func (k *volumeKeeper) note(u unit.Name, names []string, used time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range names {
		if unit.IsDirectory(name) { // they aren't measured: one may be a whole file server
			if !slices.Contains(k.named[u], name) {
				k.named[u] = append(k.named[u], name)
			}
		} else if !used.IsZero() {
			k.coming[name], k.measure[name] = used, used.Add(sizeAfterStart)
		}
		if k.known == nil {
			k.known = map[string]*registry.Volume{}
		}
		k.known[name] = withUser(k.known[name], u, used)
	}
	signal(k.wake)
}

// stopped schedules a look at the sizes of a unit's volumes.
func (k *volumeKeeper) stopped(names []string) {
	if k == nil || len(names) == 0 {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range names {
		if !unit.IsDirectory(name) {
			k.measure[name] = time.Now()
		}
	}
	signal(k.wake)
}

// withUser is a volume's record with one more unit that had it, first of all if it was the last.
func withUser(v *registry.Volume, u unit.Name, used time.Time) *registry.Volume {
	if v == nil {
		v = &registry.Volume{}
	}
	at := int64(0)
	if !used.IsZero() {
		at = used.UnixMilli()
	}
	latest := at > v.UsedUnixMs
	if !latest && slices.Contains(v.Units, string(u)) {
		return v
	}
	units := slices.DeleteFunc(slices.Clone(v.Units), func(other string) bool { return other == string(u) })
	if latest {
		v.UsedUnixMs, units = at, append([]string{string(u)}, units...)
	} else {
		units = append(units, string(u))
	}
	v.Units = units[:min(len(units), registry.VolumeUsersMax)]
	return v
}

// reportFirst reports the volumes before the machine counts as alive. After a restore, or an upgrade
// from a release that reported none, the engine would otherwise take the machine to have none. If
// it fails, run tries again.
func (k *volumeKeeper) reportFirst(ctx context.Context) {
	if k == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	if k.read(ctx) == nil {
		k.look()
		_ = k.flush(ctx)
	}
}

// run keeps the records until ctx ends.
func (k *volumeKeeper) run(ctx context.Context) {
	for pause := retryFirst; ctx.Err() == nil; {
		err := k.read(ctx)
		if err == nil {
			k.look()
			err = k.flush(ctx)
		}
		next := sizeSeldom
		switch {
		case errors.Is(err, registry.ErrRefused):
			if !k.refused {
				k.log.Warn("volumes not told: the control machines are older; their units may start elsewhere without their data until those are upgraded", "error", err)
			}
			k.refused, next = true, time.Minute
		case err != nil:
			k.log.Debug("volumes not told", "error", err)
			next, pause = pause, min(2*pause, retryMax)
		default:
			k.refused, pause = false, retryFirst
			next = k.size(ctx)
		}
		timer := time.NewTimer(next)
		select {
		case <-ctx.Done():
		case <-k.here.Changed():
		case <-k.wake:
			wait(ctx, coalesce)
		case <-timer.C:
		}
		timer.Stop()
	}
}

// forget makes the keeper read again what the registry has.
func (k *volumeKeeper) forget() {
	if k == nil {
		return
	}
	k.mu.Lock()
	k.written = nil
	k.mu.Unlock()
	signal(k.wake)
}

// read learns what the registry has, and what it knows that is no longer known here.
func (k *volumeKeeper) read(ctx context.Context) error {
	k.mu.Lock()
	known := k.written != nil
	k.mu.Unlock()
	if known {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	snapshot, err := k.store.Range(ctx, registry.Prefix(registry.VolumesOf(k.machine)))
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.written = map[string][]byte{}
	if k.known == nil {
		k.known = map[string]*registry.Volume{}
	}
	for _, rec := range snapshot.Records {
		name := strings.TrimPrefix(rec.Key, registry.VolumesOf(k.machine))
		k.written[name] = rec.Value
		was, err := registry.Decode[registry.Volume](rec)
		if err != nil {
			continue // it is written again
		}
		if now := k.known[name]; now != nil {
			for _, u := range now.Units {
				was = withUser(was, unit.Name(u), time.UnixMilli(now.UsedUnixMs))
			}
			was.BeganEmptyUnixMs = cmp.Or(was.BeganEmptyUnixMs, now.BeganEmptyUnixMs)
		}
		k.known[name] = was
	}
	return nil
}

// look compares what is known with the volumes that are here. Where there is no place for
// any, their disk may not be mounted: nothing is taken back then.
func (k *volumeKeeper) look() {
	list, err := k.here.List()
	if err != nil {
		k.log.Debug("volumes not listed", "error", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	here := map[string]bool{}
	for _, v := range list {
		here[v.Name] = true
		delete(k.coming, v.Name)
		if k.known[v.Name] == nil {
			k.known[v.Name] = &registry.Volume{}
		}
		if _, ok := k.measure[v.Name]; !ok {
			k.measure[v.Name] = time.Now()
			if k.known[v.Name].SizeBytes > 0 { // an earlier clusterd looked
				k.measure[v.Name] = time.Now().Add(sizeOften)
			}
		}
		for _, u := range v.Units {
			k.known[v.Name] = withUser(k.known[v.Name], u, v.Used)
		}
	}
	for _, directories := range k.named {
		for _, name := range directories {
			here[name] = true
		}
	}
	for name := range k.known {
		if unit.IsDirectory(name) && !here[name] {
			here[name] = !isEmpty(name)
		} else if err != nil {
			continue
		}
		if since, coming := k.coming[name]; !here[name] && (!coming || time.Since(since) > makesVolume) {
			delete(k.known, name)
			delete(k.coming, name)
			delete(k.measure, name)
		}
	}
}

// flush writes what the registry doesn't have yet.
func (k *volumeKeeper) flush(ctx context.Context) error {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for {
		if err := k.read(ctx); err != nil { // it may have been made to forget meanwhile
			return err
		}
		k.mu.Lock()
		var ops []registry.Op
		now := map[string][]byte{}
		for _, name := range slices.Sorted(maps.Keys(k.known)) {
			value := registry.Encode(k.known[name])
			if now[name] = value; !bytes.Equal(value, k.written[name]) && len(ops) < registry.OpsMin {
				ops = append(ops, registry.Op{Key: registry.VolumeKey(k.machine, name), Value: value})
			}
		}
		for _, name := range slices.Sorted(maps.Keys(k.written)) {
			if now[name] == nil && len(ops) < registry.OpsMin {
				ops = append(ops, registry.Op{Delete: registry.Single(registry.VolumeKey(k.machine, name))})
			}
		}
		k.mu.Unlock()
		if len(ops) == 0 {
			return nil
		}
		call, cancel := context.WithTimeout(ctx, answerMax)
		_, err := k.store.Commit(call, nil, ops)
		cancel()
		if err != nil {
			return err
		}
		k.mu.Lock()
		for _, op := range ops {
			switch {
			case k.written == nil: // it has forgotten
			case op.Key != "":
				k.written[strings.TrimPrefix(op.Key, registry.VolumesOf(k.machine))] = op.Value
			default:
				delete(k.written, strings.TrimPrefix(op.Delete.From, registry.VolumesOf(k.machine)))
			}
		}
		k.mu.Unlock()
	}
}

// size looks at the sizes that are due, one after the other, reports them, and returns when
// the next one is due.
func (k *volumeKeeper) size(ctx context.Context) time.Duration {
	changed := false
	for {
		k.mu.Lock()
		next, name := time.Now().Add(sizeSeldom), ""
		for v, at := range k.measure {
			if at.Before(next) {
				next, name = at, v
			}
		}
		due := name != "" && !next.After(time.Now())
		k.mu.Unlock()
		if !due {
			if changed && k.flush(ctx) != nil {
				return retryMax
			}
			return max(time.Until(next), time.Second)
		}
		began := time.Now()
		size, err := k.here.Size(ctx, name)
		k.mu.Lock()
		k.measure[name] = time.Now().Add(min(max(sizeShare*time.Since(began), sizeOften), sizeSeldom))
		switch v := k.known[name]; {
		case v == nil:
			delete(k.measure, name)
		case err == nil && apart(v.SizeBytes, size):
			v.SizeBytes, changed = size, true
		}
		k.mu.Unlock()
	}
}

// apart says whether people would write two sizes differently.
func apart(a, b uint64) bool { return max(a, b)-min(a, b) > max(a, b)/50 }

package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// errReassigned says that a unit's assignment has changed while it was about to start.
var errReassigned = errors.New("the unit is no longer to run here")

// claim reports the named volumes that a unit's start will make. Unlike other reports it must
// succeed before the start: data that the cluster doesn't know of would be left behind. It is
// written only while the unit is assigned here, so that a unit which has just been moved
// elsewhere makes no second volume.
func (k *volumeKeeper) claim(ctx context.Context, u unit.Name, names []string) error {
	if len(k.unknown(names)) == 0 {
		return nil
	}
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := k.read(ctx); err != nil {
		return err
	}
	if names = k.unknown(names); len(names) == 0 {
		return nil
	}
	guard, err := k.assignedHere(ctx, u)
	if err != nil {
		return err
	}
	now := time.Now()
	list, _ := k.here.List() // without a place for volumes there are none
	records := map[string]*registry.Volume{}
	for _, name := range names {
		records[name] = withUser(nil, u, now)
		if !slices.ContainsFunc(list, func(v Volume) bool { return v.Name == name }) {
			records[name].BeganEmptyUnixMs = now.UnixMilli()
		}
	}
	for some := range slices.Chunk(names, registry.OpsMin) {
		var ops []registry.Op
		for _, name := range some {
			ops = append(ops, registry.Op{Key: registry.VolumeKey(k.machine, name), Value: registry.Encode(records[name])})
		}
		if _, err := k.store.Commit(ctx, []registry.Guard{guard}, ops); err != nil {
			k.forget() // it may have been written
			return err
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, v := range records {
		k.known[name], k.coming[name] = v, now
		if k.written != nil {
			k.written[name] = registry.Encode(v)
		}
	}
	return nil
}

// unknown returns the named volumes that the keeper has no record of.
func (k *volumeKeeper) unknown(names []string) []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return unit.IsDirectory(name) || k.known[name] != nil })
}

// assignedHere returns the guard that a unit is still assigned to this machine.
func (k *volumeKeeper) assignedHere(ctx context.Context, u unit.Name) (registry.Guard, error) {
	key := registry.AssignmentKey(k.machine, u)
	snapshot, err := k.store.Range(ctx, registry.Single(key))
	if err != nil {
		return registry.Guard{}, err
	}
	if len(snapshot.Records) == 0 {
		return registry.Guard{}, errReassigned
	}
	a, err := registry.Decode[registry.Assignment](snapshot.Records[0])
	if err == nil && a.Target == registry.Target_GONE {
		err = errReassigned
	}
	return registry.Guard{Key: key, Modified: snapshot.Records[0].Modified}, err
}

// starts reports the volumes and directories that a unit is about to use. For those that the
// cluster knows already, a registry that doesn't answer delays the start by a moment, and is
// told later.
func (k *volumeKeeper) starts(ctx context.Context, u unit.Name, names []string) error {
	if k == nil || len(names) == 0 {
		return nil
	}
	k.loads(u, names)
	if !slices.ContainsFunc(names, func(name string) bool { return !unit.IsDirectory(name) }) {
		k.note(u, names, time.Now())
		return nil
	}
	claiming, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	// Control machines that are too old for volumes refuse the report.
	if err := k.claim(claiming, u, names); err != nil && !errors.Is(err, registry.ErrRefused) {
		return fmt.Errorf("report its new volumes to the registry: %w", err)
	}
	telling, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := k.read(telling)
	k.note(u, names, time.Now())
	if err == nil {
		err = k.flush(telling)
	}
	if err != nil {
		k.log.Debug("volumes not told before the start", "unit", u, "error", err)
	}
	return ctx.Err() // the unit may have got other orders meanwhile
}

// loads notes the directories of a unit that has come to this machine, and which of them are
// empty. It doesn't wait for a start: that of a timer's service is systemd's own.
func (k *volumeKeeper) loads(u unit.Name, names []string) {
	if k == nil {
		return
	}
	for _, name := range names {
		if !unit.IsDirectory(name) {
			continue
		}
		empty, now := isEmpty(name), time.Now()
		k.note(u, []string{name}, now)
		k.mu.Lock()
		if v := k.known[name]; empty && v != nil {
			v.BeganEmptyUnixMs = now.UnixMilli()
		}
		k.mu.Unlock()
	}
}

// left notes that a unit is no longer on this machine. The record of a directory that it has left
// empty is dropped: no data stays behind there.
func (k *volumeKeeper) left(u unit.Name) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.named[u] != nil {
		delete(k.named, u)
		signal(k.wake)
	}
}

// noteForeignStart reports the volumes of a unit that systemd starts for another, as for a timer.
// The agent can't hold such a start back, so the report follows it.
func (a *Agent) noteForeignStart(u unit.Name, m *managed, now Status) {
	up := func(s Status) bool { return s.Active == "active" || s.Active == "activating" }
	if a.volumes == nil || m.source == nil || m.want == nil || m.want.Target != registry.Target_LOADED || up(m.state.Status) || !up(now) {
		return
	}
	if l, err := load(u, m.source, ""); err == nil {
		if names := volumesOf(u, l.file, a.IsNsrun); len(names) > 0 {
			a.volumes.note(u, names, time.Now())
		}
	}
}

// isEmpty says whether a path is missing, or an empty directory. A new file system, which has
// only lost+found, counts as empty.
func isEmpty(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		return errors.Is(err, fs.ErrNotExist)
	}
	dir, err := os.Open(path)
	if err != nil {
		return false
	}
	defer dir.Close()
	names, err := dir.Readdirnames(2)
	return err == io.EOF || slices.Equal(names, []string{"lost+found"})
}

package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// errReassigned says that a unit's assignment has changed while it was about to start.
var errReassigned = errors.New("the unit is no longer to run here")

// claim reports the named volumes that a unit's start will make. Unlike other reports it must
// succeed before the start: data that the cluster doesn't know of would be left behind. It is
// written only while the unit is assigned here, so that a unit which has just been moved
// elsewhere makes no second volume.
func (h *Hook) claim(ctx context.Context, u unit.Name, names []string) error {
	if len(h.unknown(names)) == 0 {
		return nil
	}
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := h.read(ctx); err != nil {
		return err
	}
	if names = h.unknown(names); len(names) == 0 {
		return nil
	}
	guard, err := h.assignedHere(ctx, u)
	if err != nil {
		return err
	}
	now := time.Now()
	list, _ := h.here.List() // without a place for volumes there are none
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
			ops = append(ops, registry.Op{Key: registry.VolumeKey(h.env.Machine, name), Value: registry.Encode(records[name])})
		}
		if _, err := h.env.Store.Commit(ctx, []registry.Guard{guard}, ops); err != nil {
			h.ReportAgain() // it may have been written
			return err
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, v := range records {
		h.known[name], h.coming[name] = v, now
		if h.written != nil {
			h.written[name] = registry.Encode(v)
		}
	}
	return nil
}

// unknown returns the named volumes that the hook has no record of.
func (h *Hook) unknown(names []string) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return unit.IsDirectory(name) || h.known[name] != nil })
}

// assignedHere returns the guard that a unit is still assigned to this machine.
func (h *Hook) assignedHere(ctx context.Context, u unit.Name) (registry.Guard, error) {
	key := registry.AssignmentKey(h.env.Machine, u)
	snapshot, err := h.env.Store.Range(ctx, registry.Single(key))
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

// reportStart reports the volumes and directories that a unit is about to use. For those that the
// cluster knows already, a registry that doesn't answer delays the start by a moment, and is
// told later.
func (h *Hook) reportStart(ctx context.Context, u unit.Name, names []string) error {
	if len(names) == 0 {
		return nil
	}
	h.noteDirectories(u, names)
	// A move right after the start must know where a StateDirectory= is, or it fetches an old copy or none.
	isUrgent := func(name string) bool { return !unit.IsDirectory(name) || strings.HasPrefix(name, "/var/lib/") }
	if !slices.ContainsFunc(names, isUrgent) {
		h.note(u, names, time.Now())
		return nil
	}
	claiming, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	switch err := h.claim(claiming, u, names); {
	case registry.Unanswered(err), errors.Is(err, registry.ErrGuard):
		return fmt.Errorf("%w: report its new volumes to the registry: %w", hook.ErrDelayed, err)
	case err != nil:
		return fmt.Errorf("report its new volumes to the registry: %w", err)
	}
	telling, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := h.read(telling)
	h.note(u, names, time.Now())
	if err == nil {
		err = h.flush(telling)
	}
	if err != nil {
		h.env.Log.Debug("volumes not reported before the start", "unit", u, "error", err)
	}
	return ctx.Err() // the unit may have got other orders meanwhile
}

// noteDirectories notes the directories of a unit that has come to this machine, and which of them are
// empty. It doesn't wait for a start: that of a timer's service is systemd's own.
func (h *Hook) noteDirectories(u unit.Name, names []string) {
	for _, name := range names {
		if !unit.IsDirectory(name) {
			continue
		}
		empty := h.isEmpty(name)
		now := time.Now()
		h.note(u, []string{name}, now)
		h.mu.Lock()
		if v := h.known[name]; empty && v != nil {
			v.BeganEmptyUnixMs = now.UnixMilli()
		}
		h.mu.Unlock()
	}
}

// isEmpty also looks where systemd keeps the state of a dynamic user. A directory that has just
// arrived there gets its link only at the unit's start.
func (h *Hook) isEmpty(dir string) bool {
	name, mayBeState := strings.CutPrefix(dir, "/var/lib/")
	return h.finder.IsEmpty(dir) && (!mayBeState || h.finder.IsEmpty("/var/lib/private/"+name))
}

// noteArrival forgets that a unit's state directories began empty in an earlier stay on this machine.
// The directories that have come with the unit have replaced those.
func (h *Hook) noteArrival(u hook.Unit) {
	if !u.Carries || u.File == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, volume := range u.Expand(u.File.PossibleVolumes(u.Name)) {
		dir, _ := unit.StateDirectoryOf(volume)
		if v := h.known[dir]; v != nil {
			v.BeganEmptyUnixMs = 0
		}
	}
}

// left notes that a unit is no longer on this machine. The record of a directory that it has left
// empty is dropped: no data stays behind there.
func (h *Hook) left(u unit.Name) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.named[u] != nil {
		delete(h.named, u)
		hook.Signal(h.wake)
	}
}

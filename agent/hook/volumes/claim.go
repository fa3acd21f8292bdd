package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// errReassigned says that a unit's assignment has changed while it was about to start.
var errReassigned = errors.New("the unit is no longer to run here")

// claim reports the volumes and directories that a unit's start brings to this machine. Unlike other
// reports it must succeed before the start: data that the cluster doesn't know of would be left behind.
// It is written only while the unit is assigned here, so that a unit which has just been moved
// elsewhere makes no second volume. isArrival says that the unit's newest directories were elsewhere.
func (h *Hook) claim(ctx context.Context, u unit.Name, names []string, isArrival bool) error {
	if len(h.unclaimed(names, isArrival)) == 0 {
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
	if names = h.unclaimed(names, isArrival); len(names) == 0 {
		return nil
	}
	precondition, err := h.assignedHere(ctx, u)
	if err != nil {
		return err
	}
	now := time.Now()
	list, _ := h.here.List() // without a place for volumes there are none
	records := map[string]*registry.Volume{}
	for _, name := range names {
		records[name] = withUser(h.recordOf(name), u, now)
		exists := slices.ContainsFunc(list, func(v Volume) bool { return v.Name == name })
		if !unit.IsDirectory(name) && !exists {
			records[name].BeganEmptyUnixMs = now.UnixMilli()
		}
	}
	for some := range slices.Chunk(names, registry.OpsMin) {
		var ops []registry.Op
		for _, name := range some {
			ops = append(ops, registry.Op{Key: registry.VolumeKey(h.env.Machine, name), Value: registry.Encode(records[name])})
		}
		if _, err := h.env.Store.Commit(ctx, []registry.Precondition{precondition}, ops); err != nil {
			h.ReportAgain() // it may have been written
			return err
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, v := range records {
		if !unit.IsDirectory(name) { // a directory was noted before
			h.known[name] = v
			h.coming[name] = now
		}
		if h.written != nil {
			h.written[name] = registry.Encode(v)
		}
	}
	return nil
}

// unclaimed returns those of some names that the registry must learn of before a start.
func (h *Hook) unclaimed(names []string, isArrival bool) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		if !unit.IsDirectory(name) {
			return h.known[name] != nil
		}
		return h.stored[name] != nil && !isArrival
	})
}

// recordOf returns a copy of what is to be reported of a name; nil if there is nothing.
func (h *Hook) recordOf(name string) *registry.Volume {
	h.mu.Lock()
	defer h.mu.Unlock()
	return proto.CloneOf(h.known[name])
}

// assignedHere returns the guard that a unit is still assigned to this machine.
func (h *Hook) assignedHere(ctx context.Context, u unit.Name) (registry.Precondition, error) {
	key := registry.AssignmentKey(h.env.Machine, u)
	snapshot, err := h.env.Store.Range(ctx, registry.Single(key))
	if err != nil {
		return registry.Precondition{}, err
	}
	if len(snapshot.Records) == 0 {
		return registry.Precondition{}, errReassigned
	}
	a, err := registry.Decode[registry.Assignment](snapshot.Records[0])
	if err == nil && a.Target == registry.Target_GONE {
		err = errReassigned
	}
	return registry.Precondition{Key: key, Modified: snapshot.Records[0].Modified}, err
}

// reportStart reports the volumes and directories that a unit is about to use. For those that the
// cluster knows already, a registry that doesn't answer delays the start by a moment, and is
// told later.
func (h *Hook) reportStart(ctx context.Context, u unit.Name, names []string, isArrival bool) error {
	if len(names) == 0 {
		return nil
	}
	h.noteDirectories(u, names)
	claiming, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	switch err := h.claim(claiming, u, names, isArrival); {
	case registry.Unanswered(err), errors.Is(err, registry.ErrPrecondition):
		return fmt.Errorf("%w: report its new volumes to the cluster store: %w", hook.ErrDelayed, err)
	case err != nil:
		return fmt.Errorf("report its new volumes to the cluster store: %w", err)
	}
	// A move right after the start must know where a StateDirectory= is, or it fetches an old copy or none.
	isUrgent := func(name string) bool { return !unit.IsDirectory(name) || strings.HasPrefix(name, "/var/lib/") }
	if !slices.ContainsFunc(names, isUrgent) {
		h.note(u, names, time.Now())
		return nil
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

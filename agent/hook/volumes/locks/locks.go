package locks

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

// checkEvery is how often the registry is read while the machine has a lock.
const checkEvery = time.Second

// Store has this machine's locks.
type Store interface {
	// Locks returns the locked volumes by operation.
	Locks() (map[string][]string, error)
	Locked() <-chan struct{}
	Unlock(ctx context.Context, operation string) error
}

// Hook is made by New.
type Hook struct {
	hook.Nop
	env  hook.Env
	here Store
}

// New returns the hook.
func New(env hook.Env, here Store) *Hook { return &Hook{env: env, here: here} }

// Notify ends outdated locks before any unit starts: it may pull in one that has the volumes.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	if e != hook.Starting {
		return nil
	}
	locks, err := h.sweep(ctx, u)
	for _, volumes := range locks {
		if err != nil && mayNeed(u, volumes) {
			return fmt.Errorf("%w: end the locks of volumes: %w", hook.ErrDelayed, err)
		}
	}
	return h.checkUnlocked(locks, u)
}

// checkUnlocked delays a start that a remaining lock would fail, which would take a good version back.
func (h *Hook) checkUnlocked(before map[string][]string, u hook.Unit) error {
	if len(before) == 0 {
		return nil
	}
	locks, _ := h.here.Locks() // the start reports that
	for _, volumes := range locks {
		if hasAny(u, volumes) && !unit.MakesVolume(u.Name) {
			return fmt.Errorf("%w: the cluster is moving or replacing its volumes; see clusterctl volume operations", hook.ErrDelayed)
		}
	}
	return nil
}

// hasAny says whether a service mounts one of the volumes.
func hasAny(u hook.Unit, volumes []string) bool {
	if u.File == nil || u.Name.Type() != "service" {
		return false
	}
	own := slices.Clone(u.Pooled) // with those of its .volume files
	for _, written := range append(u.File.Volumes(u.Name), unit.StorageOf(u.File, u.Name).PossibleVolumes()...) {
		name, _ := u.Name.Expand(written) // Volumes has tried that
		own = append(own, name)
	}
	return slices.ContainsFunc(own, func(name string) bool { return slices.Contains(volumes, name) })
}

// mayNeed says whether a service has one of the volumes, or requires a unit that could.
func mayNeed(u hook.Unit, volumes []string) bool {
	if u.File == nil || u.Name.Type() != "service" {
		return false
	}
	return hasAny(u, volumes) || slices.ContainsFunc(u.File.Required(u.Name), func(other unit.Name) bool { return !strings.HasSuffix(string(other), "-network.service") })
}

// Run ends outdated locks until ctx ends.
func (h *Hook) Run(ctx context.Context) {
	for {
		var again <-chan time.Time
		locks, err := h.sweep(ctx, hook.Unit{})
		if len(locks) > 0 {
			again = time.After(checkEvery)
		}
		if err != nil {
			h.env.Log.Debug("locks of volumes not checked", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-h.here.Locked():
		case <-again:
		}
	}
}

// sweep returns the locks that there were. It reads the disk first: the registry lists a lock before
// it is set.
//
// During the release of a rollback, a lock lasts until a unit is starting that needs the volumes.
// Before that, a pod or a timer would start the later version of that unit on the earlier data.
func (h *Hook) sweep(ctx context.Context, starting hook.Unit) (map[string][]string, error) {
	locks, err := h.here.Locks()
	if len(locks) == 0 {
		return nil, err
	}
	reading, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	prefix := registry.VolumeLocksOf(h.env.Machine)
	listed, err := h.env.Store.Range(reading, registry.Prefix(prefix))
	if err != nil {
		return locks, err
	}
	for operation, volumes := range locks {
		holds := func(rec registry.Record) bool {
			o, _ := registry.Decode[registry.Operation](rec) // one that can't be read holds
			return rec.Key == prefix+operation && !(o.GetSwitched() && mayNeed(starting, volumes))
		}
		if !slices.ContainsFunc(listed.Records, holds) {
			err = errors.Join(err, h.here.Unlock(ctx, operation))
		}
	}
	return locks, err
}

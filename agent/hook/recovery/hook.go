package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const lookEvery = 500 * time.Millisecond

// markFile exists while units are held back, so that a restart of clusterd does not release them.
func markFile(runDir string) string { return filepath.Join(runDir, "awaits-copy") }

// Mark makes the hooks of this boot hold units back.
func Mark(runDir string) error {
	if err := os.MkdirAll(runDir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(markFile(runDir), nil, 0o600)
}

// Unmark undoes Mark for later hooks.
func Unmark(runDir string) {
	_ = os.Remove(markFile(runDir)) // otherwise the next hook looks again
}

// Config is what the hook needs besides the registry.
type Config struct {
	// OrdinaryBoot is the boot of a machine that gossip hears, and that serves no registry; empty otherwise.
	OrdinaryBoot func(registry.MachineID) string
	// OldLeaseMax is how long a lease from before the boot can last: etcd renews all at its start.
	OldLeaseMax time.Duration
}

// Hook is made by New.
type Hook struct {
	hook.Nop
	env      hook.Env
	config   Config
	released chan struct{}
	reason   atomic.Pointer[registry.Reason] // nil: the registry was not read yet
}

// New returns a hook that does nothing without a [Mark].
func New(env hook.Env, config Config) *Hook {
	h := &Hook{env: env, config: config}
	if _, err := os.Stat(markFile(env.RunDir)); !errors.Is(err, fs.ErrNotExist) {
		h.released = make(chan struct{})
	}
	return h
}

// Notify holds back a unit's file, too, since a timer could start the unit.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	mayStart := e == hook.Writing || e == hook.Starting
	if h.released == nil || !mayStart || !u.MayHaveData() {
		return nil
	}
	var shown registry.Reason
	for {
		select {
		case <-h.released:
			if shown.IsProgress() {
				h.env.Agent.ShowProgress(ctx, u.Name, registry.Reason{})
			}
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(lookEvery):
		}
		if reason := h.reason.Load(); reason != nil && *reason != shown {
			shown = *reason
			h.env.Agent.ShowProgress(ctx, u.Name, shown)
		}
	}
}

// Run releases the units once nothing is left to wait for.
func (h *Hook) Run(ctx context.Context) {
	if h.released == nil {
		return
	}
	began := time.Now()
	for {
		reason, err := h.look(ctx, time.Since(began))
		if err != nil { // the agent logs that; leases don't run out meanwhile
			began = time.Now()
		} else if reason.IsProgress() {
			h.reason.Store(&reason)
		} else {
			break
		}
		if !backoff.Sleep(ctx, lookEvery) {
			return
		}
	}
	Unmark(h.env.RunDir)
	close(h.released)
}

// look returns why units must wait; the zero value: they need not.
func (h *Hook) look(ctx context.Context, waited time.Duration) (none registry.Reason, err error) {
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	learner, err := read[registry.Learner](ctx, h.env.Store, registry.LearnerKey)
	id := registry.MachineID(learner.GetMachine())
	if err != nil || id == "" || id == h.env.Machine {
		return none, err
	}
	alive, aliveErr := read[registry.Alive](ctx, h.env.Store, registry.AliveKey(id))
	away, awayErr := read[registry.Away](ctx, h.env.Store, registry.AwayKey(id))
	machine, machineErr := read[registry.Machine](ctx, h.env.Store, registry.MachineKey(id))
	if err := errors.Join(aliveErr, awayErr, machineErr); err != nil {
		return none, err
	}
	// Gossip alone is no proof: a recovered machine that boots is heard before it announces its registry.
	boot := h.config.OrdinaryBoot(id)
	isInSameBoot := boot != "" && boot == alive.GetIncarnation()
	hasRenewed := alive != nil && waited > h.config.OldLeaseMax
	if isInSameBoot || hasRenewed || away.GetConfirmedBy() != "" {
		return none, nil
	}
	name := cmp.Or(machine.GetHostname(), id.Short())
	text := fmt.Sprintf("waits for %s, where the cluster may have been recovered with newer data", name)
	if boot != "" { // it is about to answer
		return registry.Reason{Kind: registry.KindWait, Text: text}, nil
	}
	return registry.Reason{Kind: registry.KindRecovery, Subject: name, Text: text}, nil
}

// read returns nil for a record that does not exist.
func read[T any, P registry.MessageOf[T]](ctx context.Context, store registry.Records, key string) (P, error) {
	found, err := store.Range(ctx, registry.Single(key))
	if err != nil || len(found.Records) == 0 {
		return nil, err
	}
	return registry.Decode[T, P](found.Records[0])
}

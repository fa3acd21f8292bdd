package healthd

import (
	"context"
	"errors"
	"hash/fnv"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/extra"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/healthwatch"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Config is what a Checker works with. All of it is required.
type Config struct {
	Dir   *runtime.Dir
	Nsrun string // the program, to stop containers with
	Log   *slog.Logger
	// TryProbe runs the check of a unit's HealthCheck= for clusterd; false: it has none.
	TryProbe func(unit string) (extra.Result, bool)
}

// Checker runs the checks of a machine's containers. Make it with New.
type Checker struct {
	Config
	mu      sync.Mutex
	watched map[string]*watched // by the container's name
}

// watched is a running container with a check.
type watched struct {
	container *runtime.Container
	health    *store.Health
	timer     *time.Timer
	busy      bool
	missed    bool // there was news while it was busy

	running sync.Mutex // held during each check, extra ones too: two at once may fail each other
}

// New returns a Checker.
func New(c Config) *Checker {
	return &Checker{Config: c, watched: map[string]*watched{}}
}

// Run checks until ctx ends. Checks under way then are discarded.
func (k *Checker) Run(ctx context.Context) {
	pauses := backoff.Backoff{First: time.Second, Max: time.Minute, NoJitter: true}
	go k.serveExtra(ctx)
	for {
		err := k.watch(ctx)
		if ctx.Err() != nil {
			break
		}
		k.Log.Warn("health of containers not checked", "error", err)
		pauses.Wait(ctx)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, w := range k.watched {
		w.timer.Stop()
	}
}

// watch follows the directory. What was there before comes first.
func (k *Checker) watch(ctx context.Context) error {
	dir := k.Dir.Health().Dir()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return healthwatch.Files(ctx, dir, func(name string) { k.refresh(ctx, name) })
}

// refresh reads what is known of a container now.
func (k *Checker) refresh(ctx context.Context, name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	w := k.watched[name]
	if w != nil && w.busy {
		w.missed = true
		return
	}
	if w != nil {
		if h, err := k.Dir.Health().Read(w.container); err == nil {
			if h.Status != w.health.Status || h.Checker != w.health.Checker { // otherwise we wrote it
				released := w.health.Checker.PID != 0 && h.Checker.PID == 0
				w.health = h
				k.plan(w, released)
			}
			return
		}
		k.forget(name)
	}
	c, err := k.Dir.Read(name)
	if errors.Is(err, fs.ErrNotExist) {
		_ = os.Remove(filepath.Join(k.Dir.Health().Dir(), name)) // written while the container was removed
	}
	if err != nil || !c.Running() || !c.Health.Exists() {
		return
	}
	h, err := k.Dir.Health().Read(c)
	if err != nil {
		return // an earlier container's, or gone
	}
	w = &watched{container: c, health: h}
	w.timer = time.AfterFunc(time.Hour, func() { k.check(ctx, w) })
	k.watched[name] = w
	k.plan(w, false)
}

// forget ends the checks of a container. The lock is held.
func (k *Checker) forget(name string) {
	w := k.watched[name]
	w.timer.Stop()
	delete(k.watched, name)
}

// claimedPause is how often we look whether the process that checks a starting container is
// still there. Usually it says when it is done.
const claimedPause = 5 * time.Second

// plan sets the time of the next check. One that is overdue, since no keeper ran, is
// put somewhere into its interval, or all would come at once; so is the first one of a
// container that has just become healthy, since others may have been started with it.
// The lock is held.
func (k *Checker) plan(w *watched, risen bool) {
	if w.health.Claimed() {
		w.timer.Reset(claimedPause)
		return
	}
	due := w.container.Health.Due(w.health.State, w.container.Created)
	if due.IsZero() {
		w.timer.Stop()
		return
	}
	pause := time.Until(due)
	if risen || pause < -time.Second {
		interval := time.Second
		if n := len(w.health.Log); n > 0 {
			interval = due.Sub(w.health.Log[n-1].End)
		}
		pause = spread(w.container.ID, min(interval, spreadMost))
	}
	w.timer.Reset(max(pause, 0))
}

// spreadMost is how long an overdue check may wait at most.
const spreadMost = 30 * time.Second

// spread is a fraction of d, a different one for each id.
func spread(id string, d time.Duration) time.Duration {
	h := fnv.New32a()
	h.Write([]byte(id))
	return time.Duration(float64(d) * float64(h.Sum32()) / (1 << 32))
}

// check runs a container's check and plans the next.
func (k *Checker) check(ctx context.Context, w *watched) {
	name := w.container.Name
	k.mu.Lock()
	if ctx.Err() != nil || k.watched[name] != w || w.busy {
		k.mu.Unlock()
		return
	}
	w.busy = true
	k.mu.Unlock()

	h := healthcheck.Of(k.Dir, w.container) // somebody may have checked it by hand
	before, act, err := h.Status, "", healthcheck.ErrTaken
	if !h.Claimed() {
		h.Checker = store.Live{}
		w.running.Lock()
		act, err = healthcheck.Once(ctx, k.Dir, w.container, h)
		w.running.Unlock()
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	w.busy = false
	if w.missed { // another container may have its name by now
		w.missed = false
		defer func() { go k.refresh(ctx, name) }()
	}
	switch {
	case ctx.Err() != nil || k.watched[name] != w:
		return
	case errors.Is(err, runtime.ErrStopped), errors.Is(err, store.ErrUnknown):
		k.forget(name)
		return
	case errors.Is(err, healthcheck.ErrTaken), errors.Is(err, runtime.ErrFrozen):
		w.timer.Reset(claimedPause)
		return
	case err != nil:
		k.Log.Warn("health not checked", "container", name, "unit", w.container.Unit, "error", err)
		w.timer.Reset(claimedPause)
		return
	}
	w.health = h
	k.plan(w, before == health.Starting && h.Status == health.Healthy)
	if before != h.Status {
		healthcheck.NotifyStatus(w.container, h)
	}
	if before != h.Status || act != "" {
		if err := healthcheck.LogChange(w.container, h, act); err != nil { // no journal here
			k.Log.Info("health changed", "container", name, "unit", w.container.Unit, "health", h.Status, "reason", h.Why(), "action", act)
		}
	}
	if act != "" {
		go k.act(w.container, act)
	}
}

func (k *Checker) act(c *runtime.Container, act string) {
	if err := healthcheck.Act(k.Dir, c, act, k.Nsrun); err != nil {
		k.Log.Warn("unhealthy container left as it is", "container", c.Name, "unit", c.Unit, "action", act, "error", err)
	}
}

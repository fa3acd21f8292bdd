package paths

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/probe"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// StateFile, in the agent's run directory, lists the paths that are awaited. The cluster
// remembers a refusal until the machine boots again, and so must the next clusterd.
const StateFile = "awaited"

// checkEvery is how often a missing path is looked for.
const checkEvery = 3 * time.Second

// Hook checks paths, and waits for missing ones. Make it with New.
type Hook struct {
	hook.Nop
	env    hook.Env
	finder *probe.Finder
	added  chan struct{} // unwatched is not empty

	mu        sync.Mutex
	awaited   map[unit.Name]string
	unwatched []unit.Name // of awaited, those that Run has yet to see
}

// New returns the hook, which waits for the paths that an earlier clusterd waited for.
func New(env hook.Env) *Hook {
	h := &Hook{env: env, finder: probe.NewFinder(probe.HostView, nil, env.Log), added: make(chan struct{}, 1), awaited: map[unit.Name]string{}}
	var paths map[unit.Name]string
	if text, err := os.ReadFile(filepath.Join(env.RunDir, StateFile)); err == nil {
		if err := json.Unmarshal(text, &paths); err != nil {
			env.Log.Warn("awaited paths not read", "error", err)
		}
	}
	maps.Copy(h.awaited, paths)
	h.unwatched = slices.Sorted(maps.Keys(paths))
	return h
}

// Needs asks for a check before a container is started, or stopped in order to be started.
func (h *Hook) Needs(u hook.Unit) (n hook.Needs) {
	if len(u.Bound) > 0 {
		n.Steps = []hook.Step{{Name: "look " + string(u.Name), When: hook.Precondition, Reason: "its container binds them"}}
	}
	return n
}

// Do refuses a unit that binds a missing path, and begins to wait for that path.
func (h *Hook) Do(_ context.Context, _ hook.Step, u hook.Unit) error {
	for _, path := range u.Bound {
		if _, err := os.Stat(h.finder.Outside(path)); errors.Is(err, fs.ErrNotExist) {
			h.await(u.Name, path)
			return &hook.Refusal{Reason: registry.RefusalReason(registry.RuleNoPath, path)}
		}
	}
	return nil
}

func (h *Hook) await(u unit.Name, path string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before, watched := h.awaited[u]
	if !watched {
		h.unwatched = append(h.unwatched, u)
		hook.Signal(h.added)
	}
	if before != path {
		h.awaited[u] = path
		h.save()
	}
}

// Run watches each path in a goroutine of its own: a file server may hang.
func (h *Hook) Run(ctx context.Context) {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	for {
		h.mu.Lock()
		for _, u := range h.unwatched {
			watchers.Go(func() {
				for backoff.Sleep(ctx, checkEvery) && !h.found(ctx, u) {
				}
			})
		}
		h.unwatched = nil
		h.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-h.added:
		}
	}
}

// found withdraws a unit's refusal if its path is there, and says whether the wait is over.
func (h *Hook) found(ctx context.Context, u unit.Name) bool {
	h.mu.Lock()
	path := h.awaited[u]
	h.mu.Unlock()
	if _, err := os.Stat(h.finder.Outside(path)); err != nil || !h.env.Agent.WithdrawRefusal(ctx, u) {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.awaited[u] != path { // it lacks another one
		return false
	}
	delete(h.awaited, u)
	h.save()
	return true
}

func (h *Hook) save() {
	text, err := json.Marshal(h.awaited)
	if err == nil {
		err = atomicfile.Write(filepath.Join(h.env.RunDir, StateFile), text, 0o644)
	}
	if err != nil {
		h.env.Log.Warn("awaited paths not saved", "error", err)
	}
}

package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A container whose unit binds a path of the machine doesn't start without it, as with
// podman: an empty directory in its place would look like lost data. The machine refuses
// the unit, which may find another one, and says so when the path is there.

// NoPath says that the machine doesn't have a path that a unit's container binds.
type NoPath struct{ Path string }

func (n *NoPath) Error() string { return registry.RefusalReason(registry.RuleNoPath, n.Path) }

// withLook adds a check for the paths before a container is started, and before one that
// runs is stopped for that.
func withLook(steps []Action, l loadable) []Action {
	starts := slices.ContainsFunc(steps, func(s Action) bool { return s.Verb == Start || s.Verb == Restart })
	if !starts || len(l.bound) == 0 {
		return steps
	}
	look := Action{Verb: Look, Unit: steps[0].Unit, Desired: steps[0].Desired, Reason: "its container binds them", Bound: l.bound}
	return append([]Action{look}, steps...)
}

func look(s Action) error {
	for _, path := range s.Bound {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return &NoPath{path}
		}
	}
	return nil
}

// awaitEvery is how often a path that is missing is looked for.
const awaitEvery = 3 * time.Second

// awaited is a path that is looked for.
type awaited struct {
	path string
	stop context.CancelFunc
}

// await looks for a path until it is there, then starts the unit, if it is still
// to be here, or tells the cluster that it may come.
func (a *Agent) await(ctx context.Context, u unit.Name, path string) {
	before, known := a.awaited[u]
	if known && before.path == path {
		return
	}
	if known {
		before.stop() // the unit's text has changed
	}
	look, stop := context.WithCancel(ctx)
	a.awaited[u] = awaited{path, stop}
	a.keepAwaited()
	a.workers.Go(func() {
		defer stop()
		for wait(look, awaitEvery) {
			if _, err := os.Stat(path); err != nil {
				continue
			}
			told := make(chan bool, 1)
			a.post(look, func() { told <- look.Err() != nil || a.found(u) })
			select {
			case <-look.Done():
			case done := <-told:
				if !done {
					continue
				}
			}
			return
		}
	})
}

// found says whether the cluster could be told that a path is there.
func (a *Agent) found(u unit.Name) bool {
	switch {
	case a.units[u] != nil:
		a.dirty[u] = true
	case !a.synced || !a.verified || a.cluster.foreign:
		return false
	default:
		a.reporter.set(u, &registry.Observed{Incarnation: a.Incarnation, Reason: registry.ReasonFound}, true)
	}
	delete(a.awaited, u)
	a.keepAwaited()
	return true
}

// keepAwaited writes down what is looked for: the cluster remembers a refusal until the
// machine is booted again, and so must the clusterd that comes after this one.
func (a *Agent) keepAwaited() {
	paths := map[unit.Name]string{}
	for u, w := range a.awaited {
		paths[u] = w.path
	}
	text, err := json.Marshal(paths)
	if err == nil {
		err = replaceFile(a.awaitedPath(), text)
	}
	if err != nil {
		a.Log.Warn("awaited paths not kept", "error", err)
	}
}

// awaitAgain goes on looking for what an earlier clusterd looked for.
func (a *Agent) awaitAgain(ctx context.Context) {
	text, err := os.ReadFile(a.awaitedPath())
	if err != nil {
		return
	}
	var paths map[unit.Name]string
	if err := json.Unmarshal(text, &paths); err != nil {
		a.Log.Warn("awaited paths not read", "error", err)
	}
	for u, path := range paths {
		a.await(ctx, u, path)
	}
}

func (a *Agent) awaitedPath() string { return filepath.Join(a.RunDir, "awaited") }

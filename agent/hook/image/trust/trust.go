package trust

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// retryEach is how often a failed write is tried again.
const retryEach = 5 * time.Second

// Hook keeps the file of the cluster's rules. One serves all roles of a machine. Make it with New.
type Hook struct {
	hook.Nop
	// OnKept is called when the result of [Hook.Kept] has changed; nil: nothing is.
	OnKept func()

	cluster, nsrun string
	file, public   string
	log            *slog.Logger

	source       atomic.Pointer[registry.Cache]
	seen, stored atomic.Int64 // changes in the registry; equal and not 0: the file is current
	writing      sync.Mutex
	lost         atomic.Pointer[lostRules] // nil: the registry has all rules of this machine
}

// New returns the hook of a machine of a cluster.
func New(cluster, nsrun string, log *slog.Logger) *Hook {
	return &Hook{cluster: cluster, nsrun: nsrun, file: image.ClusterTrustFile, public: image.PublicClusterTrustFile, log: log}
}

// Follow returns a task that writes what a copy of cluster/ says. Call it before the copy runs.
// Through store, a control machine writes back the rules that a restore has dropped; others pass nil.
func (h *Hook) Follow(cluster *registry.Cache, store registry.Records) func(context.Context) {
	changed, read := make(chan struct{}, 1), false
	cluster.Subscribe(func(news registry.Changes) {
		concerns := func(e registry.Event) bool { return e.Key == registry.ImageTrustKey || e.Key == registry.ClusterKey }
		if news.Revision > 0 && !read || read && slices.ContainsFunc(news.Events, concerns) {
			read = true
			h.source.Store(cluster)
			h.seen.Add(1)
			hook.Signal(changed)
		}
	})
	return func(ctx context.Context) {
		h.publish()
		var retry <-chan time.Time
		for {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			case <-retry:
			}
			err := h.store()
			if err != nil && retry == nil {
				h.log.Error("rules for signatures not stored; containers don't start until they are", "error", err)
			}
			if err == nil && store != nil {
				err = h.writeBack(ctx, store)
			}
			if retry = nil; err != nil {
				retry = time.After(retryEach)
			}
		}
	}
}

// publish makes the public copy again after a reboot, without waiting for the registry.
func (h *Hook) publish() {
	h.writing.Lock()
	defer h.writing.Unlock()
	t, err := image.ReadClusterTrust(h.file)
	if err == nil {
		err = h.write(t)
	}
	if err != nil {
		h.log.Warn("rules for signatures don't apply to users other than root yet", "error", err)
	}
}

func (h *Hook) current() bool { return h.seen.Load() > 0 && h.stored.Load() == h.seen.Load() }

// Needs holds back a container while the file is not current. It also asks for a verdict on an image
// that is here: a pull would give one too, but fails for an image that no registry has.
func (h *Hook) Needs(u hook.Unit) (n hook.Needs) {
	if len(u.Images) > 0 || !h.current() && u.File != nil && u.File.CallsRuntime() {
		n.Steps = []hook.Step{{Name: "apply the rules for signatures to " + string(u.Name), When: hook.Precondition, Reason: "it runs a container"}}
	}
	return n
}

// Do returns when the file is current, and the signatures in the store have been tried.
func (h *Hook) Do(ctx context.Context, _ hook.Step, u hook.Unit) error {
	for h.seen.Load() == 0 { // soon: the agent has read the same registry
		if !backoff.Sleep(ctx, 10*time.Millisecond) {
			return ctx.Err()
		}
	}
	if err := h.store(); err != nil {
		return err
	}
	store, err := image.Open(image.Dir)
	if err != nil {
		return err
	}
	for _, ref := range u.Images {
		img, err := store.Resolve(ref)
		if err != nil || store.Signatures(img.Digest) == nil || !store.NeedsVerdict(ref) {
			continue
		}
		if _, err := verify(ctx, h.nsrun, nil, "--signatures", "--offline", img.Ref); err != nil {
			h.log.Debug("no valid signature is stored; the pull asks for one", "unit", u.Name, "error", err)
		}
	}
	return nil
}

// store makes the file current.
func (h *Hook) store() error {
	h.writing.Lock()
	defer h.writing.Unlock()
	seen := h.seen.Load()
	if h.stored.Load() == seen {
		return nil
	}
	old, damage := image.ReadClusterTrust(h.file)
	view := h.source.Load().View()
	next, kept := h.decide(old, view)
	switch {
	case kept != nil && damage != nil:
		return errors.Join(damage, kept)
	case errors.Is(kept, registry.ErrUnreadable) && len(old.Rules) == 0:
		return kept // there may be rules, and this machine has none of them
	case kept != nil && len(old.Rules) > 0:
		h.log.Warn("this machine keeps its rules for signatures", "reason", kept)
	}
	if err := h.write(next); err != nil {
		return fmt.Errorf("store the rules for signatures: %w", err)
	}
	h.noteLost(kept, view)
	h.stored.Store(seen)
	return nil
}

var errNoRecord = errors.New("the cluster store has no record of them; to replace them: clusterctl image trust")

// decide returns the rules that the machine is to have. If the registry can't be believed, these
// are the old ones, and kept says why.
func (h *Hook) decide(old image.ClusterTrust, view registry.View) (next image.ClusterTrust, kept error) {
	known := registry.Identity{ID: h.cluster}
	if old.Cluster == h.cluster { // otherwise the machine has joined another cluster
		known.Epoch = old.Epoch
	}
	id, found := view.Get(registry.ClusterKey)
	now, err := known.Check(registry.Event{Record: id, Deleted: !found})
	if err != nil {
		return old, err
	}
	next = image.ClusterTrust{Cluster: now.ID, Epoch: now.Epoch}
	rec, found := view.Get(registry.ImageTrustKey)
	if !found && now == (registry.Identity{ID: old.Cluster, Epoch: old.Epoch}) {
		return old, errNoRecord
	}
	if found {
		t, err := registry.Decode[registry.ImageTrust](rec)
		if err != nil {
			return old, err
		}
		next.Rules, next.Changed = t.List(), t.ChangedUnixMs
	}
	if old.Cluster == next.Cluster && old.Epoch < next.Epoch {
		return afterRestore(old, next, rec.Modified <= id.Modified) // a restore writes the cluster's record last
	}
	return next, nil
}

// write leaves no file if there is no rule, so that a container's start reads nothing.
func (h *Hook) write(t image.ClusterTrust) error {
	if len(t.Rules) == 0 {
		return errors.Join(remove(h.file), remove(h.public))
	}
	data, err := json.Marshal(t)
	if err != nil {
		return err
	}
	if !has(h.file, data) {
		if err := atomicfile.WriteSync(filepath.Dir(h.file), h.file, data); err != nil {
			return err
		}
		h.log.Info("rules for signatures stored", "rules", len(t.Rules))
	}
	if has(h.public, data) {
		return nil
	}
	return atomicfile.WritePublic(h.public, data)
}

func has(file string, data []byte) bool {
	there, err := os.ReadFile(file)
	return err == nil && bytes.Equal(there, data)
}

func remove(file string) error {
	if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return atomicfile.Remove(file)
}

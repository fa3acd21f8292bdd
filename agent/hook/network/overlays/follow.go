package overlays

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network/overlay"
	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	retryFirst = 50 * time.Millisecond
	retryMax   = 2 * time.Second
)

// background is a goroutine that can be replaced by another.
type background struct {
	cancel context.CancelFunc // nil: none runs
	done   chan struct{}
}

func (b *background) start(ctx context.Context, run func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	*b = background{cancel, done}
	go func() {
		defer close(done)
		run(ctx)
	}()
}

func (b *background) stop() {
	if b.cancel != nil {
		b.cancel()
		<-b.done
		*b = background{}
	}
}

// keepFollowing keeps one stream of views for all networks here, and none without a network.
func (h *Hook) keepFollowing(ctx context.Context) {
	var stream background
	defer stream.stop()
	var followed []unit.Network
	for followedEpoch := uint64(0); ; {
		h.mu.Lock()
		networks := slices.AppendSeq(slices.Collect(maps.Keys(h.units)), maps.Keys(h.held))
		again := h.restream
		h.restream = false
		h.mu.Unlock()
		slices.Sort(networks)
		networks = slices.Compact(networks)
		if epoch := h.env.Epoch(); again || epoch != followedEpoch || !slices.Equal(networks, followed) {
			stream.stop()
			if followed, followedEpoch = networks, epoch; len(networks) > 0 && epoch != 0 {
				stream.start(ctx, func(ctx context.Context) { h.stream(ctx, networks) })
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-h.follow:
		}
	}
}

// stream applies the views of some networks until ctx ends.
func (h *Hook) stream(ctx context.Context, networks []unit.Network) {
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax}
	for warned := false; ; {
		began := time.Now()
		err := h.streamOnce(ctx, networks)
		switch {
		case ctx.Err() != nil:
			return
		case time.Since(began) > 5*retryMax: // longer than it takes to give up on a control machine
			pauses.Reset()
			warned = false
		case pauses.Peek() == retryMax && !warned:
			h.env.Log.Warn("overlay networks can't be followed; they stay as they are", "error", err)
			warned = true
		}
		h.env.Log.Debug("overlay networks not followed", "error", err)
		if !pauses.Wait(ctx) {
			return
		}
	}
}

func (h *Hook) streamOnce(ctx context.Context, networks []unit.Network) error {
	for v, err := range h.Follow(ctx, networks) {
		if err == nil {
			err = h.apply(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// apply writes a view to its file, or leaves that to keepRecord if its machine subnet is new here.
// After an error, another control machine is asked.
func (h *Hook) apply(v views.View) error {
	if epoch := h.env.Epoch(); v.Epoch != epoch {
		return fmt.Errorf("follow network %s: its view is of epoch %d, which this machine ignores", v.Name, v.Epoch)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	held, holds := h.held[v.Name]
	own, ok := v.Peer(h.env.Machine)
	if !ok || !holds && !h.units[v.Name] || v.OlderThan(held.View) || v.OlderThan(h.pending[v.Name].View) {
		return nil
	}
	s := overlay.State{View: v.After(held.View), Own: own}
	defer hook.Signal(h.record) // which writes only what has changed
	if holds {
		if err := h.leaveOut(&s, held); err != nil {
			return err
		}
	}
	if holds && own.MachineSubnet == held.Own.MachineSubnet {
		h.reread = h.reread || own.Key != h.key.Public // the record is lost, or the view is yet to show it
		return h.hold(s)
	}
	if !holds {
		routes, err := h.Routes()
		if err != nil {
			return err
		}
		if why := conflict(v.Name, v.Blocks, v.Range.IsValid(), routes); why != "" {
			h.refuse(v.Name, why)
			return nil
		}
	}
	delete(h.refusals, v.Name)
	h.pending[v.Name] = s
	return nil
}

// hold writes the file of a network whose machine subnet is recorded.
func (h *Hook) hold(s overlay.State) error {
	was, holds := h.held[s.Name]
	if !holds {
		if err := os.MkdirAll(string(h.dir), 0o755); err != nil {
			return fmt.Errorf("write network %s: %w", s.Name, err)
		}
		if err := os.Chmod(string(h.dir), 0o755); err != nil { // whatever the umask: the name server is not root
			return fmt.Errorf("write network %s: %w", s.Name, err)
		}
	}
	if err := h.dir.Put(s); err != nil {
		return err
	}
	h.held[s.Name] = s
	delete(h.pending, s.Name)
	delete(h.delayed, s.Name)
	if was.Own.MachineSubnet != s.Own.MachineSubnet {
		h.env.Log.Info("overlay network joined", "network", s.Name, "slice", s.Own.MachineSubnet)
		hook.Signal(h.scan)
	}
	return nil
}
